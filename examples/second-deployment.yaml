# Two replicas that need subnet-b. They get another NIC than the replicas of web.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/deployment.yaml examples/second-deployment.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: db-subnet-b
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
              subnet: subnet-b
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
          resourceClaimTemplateName: db-subnet-b
