# The custom resources and the operator, two replicas of which one allocates.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../crds
  - access
  - quota.yaml
  - deployment.yaml
  - networkpolicy.yaml
