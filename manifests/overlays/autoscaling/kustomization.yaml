# The default with the right to create placeholders: kubectl apply --server-side -k manifests/overlays/autoscaling
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
components:
  - ../../components/autoscaling
