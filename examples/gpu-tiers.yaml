--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Only pods of one tier share an NVIDIA GPU. The tier is a label of the pod; the claims have no settings. chat and
# reports get a GPU each. sandbox has no tier, and waits although both GPUs have room.
#
#   sharing-affinity simulate -f examples/gpu-tiers.yaml
#
# docs/tasks/similar-pods.md explains the recipe. On a cluster with the driver, you need only the first object.
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: gpu.nvidia.com
spec:
  allocationPolicy: Spread
  sharingAffinity:
    - name: tier
      podLabel: example.com/tier
      default: none
---
# The class that the driver installs.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: gpu.nvidia.com
spec:
  extendedResourceName: nvidia.com/gpu
  selectors:
    - cel:
        expression: device.driver == "gpu.nvidia.com" && device.attributes["gpu.nvidia.com"].type == "gpu"
---
apiVersion: v1
kind: Node
metadata:
  name: node-g
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
# As the driver publishes it with consumableShares=4.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-g-gpus
spec:
  driver: gpu.nvidia.com
  nodeName: node-g
  pool: {name: node-g, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: true
      attributes:
        type: {string: gpu}
        productName: {string: NVIDIA A100-SXM4-80GB}
      capacity:
        memory:
          value: 80Gi
          requestPolicy:
            default: "0"
            validRange: {min: "0", max: 80Gi, step: 1Mi}
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
    - name: gpu-1
      allowMultipleAllocations: true
      attributes:
        type: {string: gpu}
        productName: {string: NVIDIA A100-SXM4-80GB}
      capacity:
        memory:
          value: 80Gi
          requestPolicy:
            default: "0"
            validRange: {min: "0", max: 80Gi, step: 1Mi}
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu}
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
        - {name: gpu, resourceClaimTemplateName: gpu}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: reports}
spec:
  selector: {matchLabels: {app: reports}}
  template:
    metadata:
      labels: {app: reports, example.com/tier: offline}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: gpu}]}
      resourceClaims:
        - {name: gpu, resourceClaimTemplateName: gpu}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: sandbox}
spec:
  selector: {matchLabels: {app: sandbox}}
  template:
    metadata:
      labels: {app: sandbox}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: gpu}]}
      resourceClaims:
        - {name: gpu, resourceClaimTemplateName: gpu}
