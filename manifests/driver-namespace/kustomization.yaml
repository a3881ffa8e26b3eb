# The namespace of the example drivers. It is part of no driver, because deleting it deletes all of them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - quota.yaml
