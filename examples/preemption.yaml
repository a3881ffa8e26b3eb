# An important pod that needs subnet-c while both NICs are locked. The operator closes one
# NIC, and evicts the pod on it. docs/tasks/preemption.md has the steps for a cluster.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/repacking.yaml examples/preemption.yaml --lock-preemption=evict
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: urgent
value: 1000
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: alarm-subnet-c
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: subnet-c
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: alarm
spec:
  replicas: 1
  selector:
    matchLabels: {app: alarm}
  template:
    metadata:
      labels: {app: alarm}
    spec:
      priorityClassName: urgent
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: alarm-subnet-c
