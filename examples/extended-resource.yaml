# Two replicas that ask for an extended resource instead of a claim. They get subnet-a
# from the class, and share a NIC with web. In a cluster, turn the feature on first: see
# docs/tasks/extended-resources.md.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/extended-resource.yaml examples/deployment.yaml
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: extended-nic-subnet-a
  labels: {sharingaffinity.dev/extended-resources: convert}
spec:
  extendedResourceName: example.com/nic-subnet-a
  selectors:
    - cel:
        expression: device.driver == "nic.sharingaffinity.dev"
  config:
    - opaque:
        driver: nic.sharingaffinity.dev
        parameters:
          apiVersion: nic.sharingaffinity.dev/v1
          kind: NICConfig
          subnet: subnet-a
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: legacy
spec:
  replicas: 2
  selector:
    matchLabels: {app: legacy}
  template:
    metadata:
      labels: {app: legacy}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            limits: {example.com/nic-subnet-a: 1}
