apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - quota.yaml # lets GKE admit the driver's priority class
  - rbac.yaml
  - policy.yaml # lets each pod write only the slices of its own node
  - deviceclass.yaml
  - daemonset.yaml
images:
  - name: crypto-driver
    newName: registry.example.com/crypto-driver
    newTag: 1.0.0
