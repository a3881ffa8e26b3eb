# Only the example FPGA driver, with two FPGAs on each node: kubectl apply --server-side -k manifests/overlays/quick-start-fpga
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../driver-fpga
patches:
  - target: {kind: DaemonSet}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --devices=2}
