# Two replicas that share an NVIDIA GPU. Their budget lets a drain evict one at a time.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: chat}
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly: {deviceClassName: gpu.nvidia.com}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  replicas: 2
  minReadySeconds: 1  # in place of the readiness probe of a real server
  selector: {matchLabels: {app: chat}}
  template:
    metadata:
      labels: {app: chat, example.com/tier: online}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: gpu}]}
      resourceClaims:
        - {name: gpu, resourceClaimTemplateName: chat}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: chat}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: chat}}
