# A background workload that never takes a clean NIC. Alone it waits. Beside web, it joins
# the NIC of subnet-a.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/never-set-lock.yaml
#   sharing-affinity simulate -f examples/cluster.yaml examples/deployment.yaml examples/never-set-lock.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: backup-subnet-a
  labels: {sharingaffinity.dev/strategy: NeverSetLock}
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
              subnet: subnet-a
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: backup
spec:
  replicas: 1
  selector:
    matchLabels: {app: backup}
  template:
    metadata:
      labels: {app: backup}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: backup-subnet-a
