# The default with the conversion of extended resources: kubectl apply --server-side -k manifests/overlays/extended-resources
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
components:
  - ../../components/extended-resources
