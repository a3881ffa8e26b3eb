# The operator and the example NIC driver, for a trial: kubectl apply --server-side -k manifests/overlays/quick-start
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
  - ../../driver-nic
components:
  - ../../components/pod-webhook
