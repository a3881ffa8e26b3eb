# The default with --lock-preemption=evict: kubectl apply --server-side -k manifests/overlays/evict
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
components:
  - ../../components/lock-eviction
