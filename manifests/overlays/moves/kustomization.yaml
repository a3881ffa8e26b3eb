# The default with --move-pods=true: kubectl apply --server-side -k manifests/overlays/moves
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
components:
  - ../../components/moves
