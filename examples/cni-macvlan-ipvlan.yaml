--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Interfaces of cni-dra-driver. Linux does not put macvlan and ipvlan links on one interface, and all ipvlan links of an
# interface have one mode. The macvlan pods share one node, and storage gets the other. The router needs ipvlan in
# another mode, and waits.
#
#   sharing-affinity simulate -f examples/cni-macvlan-ipvlan.yaml
#
# docs/tasks/network-recipes.md explains the recipe. On a cluster with the driver, you need only the first object.
---
# The driver ignores apiVersion and kind of a config, so the extractor does too.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: cni.dra.networking.x-k8s.io
spec:
  sharingAffinity:
    - name: link
      default: other
      expression: |-
        !parameters.?config.?plugins.hasValue() ? ""
        : parameters.config.plugins.exists(p, p.type == "macvlan") ? "macvlan"
        : !parameters.config.plugins.exists(p, p.type == "ipvlan") ? ""
        : "ipvlan:%s".format([parameters.config.plugins
            .filter(p, p.type == "ipvlan")[0].?mode.orValue("l2")])
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: network-interface
spec:
  selectors:
    - cel:
        expression: device.driver == "cni.dra.networking.x-k8s.io"
---
apiVersion: v1
kind: Node
metadata:
  name: node-a
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
apiVersion: v1
kind: Node
metadata:
  name: node-b
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-a-interfaces
spec:
  driver: cni.dra.networking.x-k8s.io
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
      attributes:
        cni.dra.networking.x-k8s.io/interfaceName: {string: eth1}
        cni.dra.networking.x-k8s.io/macAddress: {string: "02:00:00:00:00:01"}
      capacity:
        cni.dra.networking.x-k8s.io/maxVirtualDevices:
          value: "65535"
          requestPolicy: {default: "1", validValues: ["1"]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-b-interfaces
spec:
  driver: cni.dra.networking.x-k8s.io
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
      attributes:
        cni.dra.networking.x-k8s.io/interfaceName: {string: eth1}
        cni.dra.networking.x-k8s.io/macAddress: {string: "02:00:00:00:00:02"}
      capacity:
        cni.dra.networking.x-k8s.io/maxVirtualDevices:
          value: "65535"
          requestPolicy: {default: "1", validValues: ["1"]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: macvlan
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: network-interface
            selectors:
              - cel:
                  expression: device.attributes["cni.dra.networking.x-k8s.io"].interfaceName == "eth1"
      config:
        - requests: [nic]
          opaque:
            driver: cni.dra.networking.x-k8s.io
            parameters:
              apiVersion: cni.networking.x-k8s.io/v1alpha1
              kind: CNI
              ifName: net1
              config:
                cniVersion: 1.0.0
                name: macvlan
                plugins:
                  - {type: macvlan, master: eth1, ipam: {type: host-local, subnet: 10.1.0.0/24}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: ipvlan
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: network-interface
            selectors:
              - cel:
                  expression: device.attributes["cni.dra.networking.x-k8s.io"].interfaceName == "eth1"
      config:
        - requests: [nic]
          opaque:
            driver: cni.dra.networking.x-k8s.io
            parameters:
              apiVersion: cni.networking.x-k8s.io/v1alpha1
              kind: CNI
              ifName: net1
              config:
                cniVersion: 1.0.0
                name: ipvlan
                plugins:
                  - {type: ipvlan, master: eth1, ipam: {type: host-local, subnet: 10.2.0.0/24}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: ipvlan-l3
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: network-interface
            selectors:
              - cel:
                  expression: device.attributes["cni.dra.networking.x-k8s.io"].interfaceName == "eth1"
      config:
        - requests: [nic]
          opaque:
            driver: cni.dra.networking.x-k8s.io
            parameters:
              apiVersion: cni.networking.x-k8s.io/v1alpha1
              kind: CNI
              ifName: net1
              config:
                cniVersion: 1.0.0
                name: ipvlan-l3
                plugins:
                  - {type: ipvlan, mode: l3, master: eth1, ipam: {type: host-local, subnet: 10.3.0.0/24}}
---
apiVersion: v1
kind: Pod
metadata:
  name: web-1
  namespace: default
  creationTimestamp: "2026-01-01T00:00:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: macvlan
---
apiVersion: v1
kind: Pod
metadata:
  name: storage
  namespace: default
  creationTimestamp: "2026-01-01T00:01:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: ipvlan
---
apiVersion: v1
kind: Pod
metadata:
  name: web-2
  namespace: default
  creationTimestamp: "2026-01-01T00:02:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: macvlan
---
apiVersion: v1
kind: Pod
metadata:
  name: router
  namespace: default
  creationTimestamp: "2026-01-01T00:03:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: ipvlan-l3
