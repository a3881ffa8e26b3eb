--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# A pool in the form of KEP-5981: the extractors are in a ResourceSlice, and no device is tainted. No released
# API server has this field. Two pods share the radio, and the pod with another band waits.
# docs/tasks/upgrade.md#move-to-the-native-feature has the commands to try it.
#
# The two slices of the KEP's section "Proposal" work too, if you add a Node, a DeviceClass and claims:
# * Their expressions read `object`, but the implementation in Kubernetes has only `parameters`.
#   `lint --target native` asks you to rename it. The other commands accept both.
# * Their capacity has no `requestPolicy.default`. So a claim takes the whole device, unless it sets
#   `capacity.requests`.
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: mast-extractors}
spec:
  driver: radio.example.com
  nodeName: mast
  pool: {name: mast, generation: 1, resourceSliceCount: 2}
  sharingAffinity:
    - name: band
      apiGroup: radio.example.com
      kind: RadioConfig
      expression: parameters.?band.orValue("")
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: mast-devices}
spec:
  driver: radio.example.com
  nodeName: mast
  pool: {name: mast, generation: 1, resourceSliceCount: 2}
  devices:
    - name: radio0
      allowMultipleAllocations: true
      capacity:
        slots:
          value: "8"
          requestPolicy: {default: "1", validRange: {min: "1"}}
---
apiVersion: v1
kind: Node
metadata: {name: mast}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: radio.example.com}
spec:
  selectors:
    - cel: {expression: device.driver == "radio.example.com"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: uhf}
spec:
  spec:
    devices:
      requests:
        - name: radio
          exactly: {deviceClassName: radio.example.com}
      config:
        - opaque:
            driver: radio.example.com
            parameters: {apiVersion: radio.example.com/v1, kind: RadioConfig, band: uhf}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: vhf}
spec:
  spec:
    devices:
      requests:
        - name: radio
          exactly: {deviceClassName: radio.example.com}
      config:
        - opaque:
            driver: radio.example.com
            parameters: {apiVersion: radio.example.com/v1, kind: RadioConfig, band: vhf}
---
apiVersion: v1
kind: Pod
metadata: {name: uhf-1}
spec:
  containers: [{name: main, image: registry.k8s.io/pause:3.10, resources: {claims: [{name: radio}]}}]
  resourceClaims: [{name: radio, resourceClaimTemplateName: uhf}]
---
apiVersion: v1
kind: Pod
metadata: {name: uhf-2}
spec:
  containers: [{name: main, image: registry.k8s.io/pause:3.10, resources: {claims: [{name: radio}]}}]
  resourceClaims: [{name: radio, resourceClaimTemplateName: uhf}]
---
apiVersion: v1
kind: Pod
metadata: {name: vhf-1}
spec:
  containers: [{name: main, image: registry.k8s.io/pause:3.10, resources: {claims: [{name: radio}]}}]
  resourceClaims: [{name: radio, resourceClaimTemplateName: vhf}]
