# Three pods that start together or not at all. Each needs a whole NIC. With two NICs, all
# wait and lock nothing. With a second node, all start. A cluster needs the PodGroup API
# and the feature gate GenericWorkload.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/gang.yaml
#   sharing-affinity simulate -f examples/cluster.yaml examples/second-node.yaml examples/gang.yaml
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: training-subnet-a
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
            capacity:
              requests: {slots: "16"}
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: subnet-a
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: training
spec:
  schedulingPolicy:
    gang: {minCount: 3}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: training
spec:
  parallelism: 3
  template:
    spec:
      schedulingGroup: {podGroupName: training}
      restartPolicy: Never
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: training-subnet-a
