# The default with --lock-preemption=close: kubectl apply --server-side -k manifests/overlays/close
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
components:
  - ../../components/lock-closing
