# The claims name no subnet, and get subnet-b from their DeviceClass. So mail shares a NIC
# with db.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/class-default.yaml examples/second-deployment.yaml
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: nic-subnet-b
spec:
  selectors:
    - cel:
        expression: device.driver == "nic.sharingaffinity.dev"
  config:
    - opaque:
        driver: nic.sharingaffinity.dev
        parameters:
          apiVersion: nic.sharingaffinity.dev/v1
          kind: NICConfig
          subnet: subnet-b
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: mail
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: nic-subnet-b
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mail
spec:
  replicas: 2
  selector:
    matchLabels: {app: mail}
  template:
    metadata:
      labels: {app: mail}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: mail
