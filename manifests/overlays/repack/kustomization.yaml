# The default with --repack=true: kubectl apply --server-side -k manifests/overlays/repack
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
components:
  - ../../components/repacking
