# Eight replicas that fill two NICs, and can change their subnet without a third.
# docs/tasks/change-a-setting.md has the steps.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/rollout.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: proxy-subnet-a
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
            capacity:
              requests: {slots: "4"}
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
  name: proxy
spec:
  replicas: 8
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 4 # the pods of one NIC
  selector:
    matchLabels: {app: proxy}
  template:
    metadata:
      labels: {app: proxy}
      annotations:
        sharingaffinity.dev/delete-by-device: "true" # old pods leave NIC by NIC
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: proxy-subnet-a
