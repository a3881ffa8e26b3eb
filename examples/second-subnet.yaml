# A pod that needs subnet-b. It cannot share a NIC with the pods of first-shared-device.yaml.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: nic-subnet-b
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
apiVersion: v1
kind: Pod
metadata:
  name: db
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: nic-subnet-b
