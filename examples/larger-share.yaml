# Each replica takes 8 of a NIC's 16 slots. The two fill one NIC, so web needs the other.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/larger-share.yaml examples/deployment.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: video-subnet-a
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
            capacity:
              requests: {slots: "8"}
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
  name: video
spec:
  replicas: 2
  selector:
    matchLabels: {app: video}
  template:
    metadata:
      labels: {app: video}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: video-subnet-a
