--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# An adopted driver, and two Deployments that need different subnets. The pods of each share one NIC.
#
#   sharing-affinity simulate -f examples/two-subnets.yaml
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: nic.example.com # the name of the DRA driver
spec:
  sharingAffinity:
    - name: subnet
      kind: NICConfig
      field: subnet # the field of a claim's parameters that has the setting
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-a
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly: {deviceClassName: shared-nic}
      config:
        - opaque:
            driver: nic.example.com
            parameters:
              apiVersion: nic.example.com/v1
              kind: NICConfig
              subnet: subnet-a # the setting
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: subnet-a
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-b
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly: {deviceClassName: shared-nic}
      config:
        - opaque:
            driver: nic.example.com
            parameters:
              apiVersion: nic.example.com/v1
              kind: NICConfig
              subnet: subnet-b # the setting
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: db
spec:
  replicas: 2
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: subnet-b
---
# A cluster with the driver already has the objects below.
apiVersion: v1
kind: Node
metadata:
  name: node-a
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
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
kind: ResourceSlice
metadata:
  name: node-a-nics
spec:
  driver: nic.example.com
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
      capacity:
        slots: {value: "16", requestPolicy: {default: "1", validRange: {min: "1"}}}
    - name: eth2
      allowMultipleAllocations: true
      capacity:
        slots: {value: "16", requestPolicy: {default: "1", validRange: {min: "1"}}}
