# One pod that holds a NIC while docs/tasks/cel.md changes the extractors.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/router.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: router}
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
metadata: {name: router}
spec:
  selector: {matchLabels: {app: router}}
  template:
    metadata: {labels: {app: router}}
    spec:
      resourceClaims: [{name: nic, resourceClaimTemplateName: router}]
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: nic}]}
