--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Only pods of one namespace share a NIC. So shop gets another NIC than web, although both
# need subnet-a.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/deployment.yaml examples/share-within.yaml
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: nic.sharingaffinity.dev
spec:
  sharingAffinity:
    - name: subnet
      apiGroup: nic.sharingaffinity.dev
      kind: NICConfig
      field: subnet
  shareWithin: Namespace
---
apiVersion: v1
kind: Namespace
metadata:
  name: team-b
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: shop-subnet-a
  namespace: team-b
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
  name: shop
  namespace: team-b
spec:
  replicas: 1
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: shop-subnet-a
