# Admission policies without a webhook: they keep the fence shut and the operator's record its own.
# They know the operator by its name and by one right, because kustomize's `namespace:` cannot change an expression.
# Rejected: kustomize's `vars`, which are deprecated, and `replacements`, which run before the user's `namespace:`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - allocations.yaml
  - fence.yaml
  - guard.yaml
  - in-use.yaml
  - pods.yaml
  - record.yaml
  - removal.yaml
  - rules.yaml
  - strategy.yaml
configurations:
  - kustomizeconfig.yaml
