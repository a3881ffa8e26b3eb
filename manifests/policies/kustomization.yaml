# Admission policies without a webhook: they keep the fence shut and the operator's record its own.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - allocations.yaml
  - fence.yaml
  - guard.yaml
  - record.yaml
  - removal.yaml
  - rules.yaml
  - strategy.yaml
