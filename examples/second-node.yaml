--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# A second node for cluster.yaml. The replicas of web now use one NIC on each node.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/second-node.yaml examples/deployment.yaml
---
apiVersion: v1
kind: Node
metadata:
  name: node-b
  labels: {kubernetes.io/hostname: node-b}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-b-nics
spec:
  driver: nic.sharingaffinity.dev
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
      taints: [{key: sharingaffinity.dev/managed, effect: NoSchedule}]
      capacity:
        slots: {value: "16", requestPolicy: {default: "1", validRange: {min: "1"}}}
    - name: eth2
      allowMultipleAllocations: true
      taints: [{key: sharingaffinity.dev/managed, effect: NoSchedule}]
      capacity:
        slots: {value: "16", requestPolicy: {default: "1", validRange: {min: "1"}}}
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinitySlice
metadata:
  name: node-b-affinity
spec:
  driver: nic.sharingaffinity.dev
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 2} # with the ResourceSlice
  sharingAffinity:
    - name: subnet
      apiGroup: nic.sharingaffinity.dev
      kind: NICConfig
      expression: parameters.?subnet.orValue("")
