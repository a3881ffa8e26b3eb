--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# web-2 joins web-1, although node-b has more free CPU. web-3 prefers a node with an SSD, and locks a second NIC there.
#
#   sharing-affinity simulate -f examples/preferred-node.yaml -o wide
---
apiVersion: v1
kind: Node
metadata:
  name: node-a
  labels: {disk: hdd}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-a
spec:
  driver: nic.example.com
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
---
apiVersion: v1
kind: Node
metadata:
  name: node-b
  labels: {disk: ssd}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-b
spec:
  driver: nic.example.com
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: nic.example.com
spec:
  sharingAffinity:
    - name: subnet
      apiGroup: nic.example.com
      kind: NICConfig
      expression: 'has(parameters.subnet) ? parameters.subnet : ""'
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: shared-nic
spec:
  selectors:
    - cel:
        expression: device.driver == "nic.example.com"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-x
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly: {deviceClassName: shared-nic}
      config:
        - opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-x}
---
apiVersion: v1
kind: Pod
metadata:
  name: web-1
spec:
  containers:
    - {name: main, image: example.com/web}
  resourceClaims:
    - {name: nic, resourceClaimTemplateName: subnet-x}
---
apiVersion: v1
kind: Pod
metadata:
  name: web-2
spec:
  containers:
    - {name: main, image: example.com/web}
  resourceClaims:
    - {name: nic, resourceClaimTemplateName: subnet-x}
---
apiVersion: v1
kind: Pod
metadata:
  name: web-3
spec:
  containers:
    - {name: main, image: example.com/web}
  resourceClaims:
    - {name: nic, resourceClaimTemplateName: subnet-x}
  affinity:
    nodeAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 1
          preference:
            matchExpressions:
              - {key: disk, operator: In, values: [ssd]}
