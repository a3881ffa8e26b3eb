# Admission of SharingAffinitySlices: a Deployment of its own with the operator's image. Nothing depends on it; where
# it is missing or down, the same findings appear as conditions.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - secret.yaml
  - service.yaml
  - quota.yaml
  - deployment.yaml
  - networkpolicy.yaml
  - configuration.yaml
