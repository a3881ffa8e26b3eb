# Further fields that `namespace:` of a kustomization has to change.
namespace:
  - kind: FlowSchema
    path: spec/rules/subjects/serviceAccount/namespace
