# Two tiers with equal claims. They share a NIC, until require-nic-tiers.yaml makes their label a key.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/nic-tiers.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: any-tier}
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly: {deviceClassName: shared-nic.sharingaffinity.dev}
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
metadata: {name: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop, example.com/tier: online}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: nic}]}
      resourceClaims:
        - {name: nic, resourceClaimTemplateName: any-tier}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: billing}
spec:
  selector: {matchLabels: {app: billing}}
  template:
    metadata:
      labels: {app: billing, example.com/tier: offline}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: nic}]}
      resourceClaims:
        - {name: nic, resourceClaimTemplateName: any-tier}
