# The policy sharing-affinity-in-use names the operator's Namespace, which `namespace:` of a kustomization renames.
nameReference:
  - kind: Namespace
    fieldSpecs:
      - kind: ValidatingAdmissionPolicy
        path: spec/matchConstraints/resourceRules/resourceNames
