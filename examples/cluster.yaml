--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# A stand-in for a cluster with the example NIC driver: one node with two clean NICs.
#
#   sharing-affinity simulate -f examples/cluster.yaml
---
apiVersion: v1
kind: Node
metadata:
  name: node-a
  labels: {kubernetes.io/hostname: node-a}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-a-nics
spec:
  driver: nic.sharingaffinity.dev
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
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
  name: node-a-affinity
spec:
  driver: nic.sharingaffinity.dev
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 2} # with the ResourceSlice
  sharingAffinity:
    - name: subnet
      apiGroup: nic.sharingaffinity.dev
      kind: NICConfig
      expression: parameters.?subnet.orValue("")
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: shared-nic.sharingaffinity.dev
spec:
  selectors:
    - cel:
        expression: device.driver == "nic.sharingaffinity.dev"
