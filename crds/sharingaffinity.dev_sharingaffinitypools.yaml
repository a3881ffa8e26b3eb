# SharingAffinityPool: the lock state of one affinity pool, for people. The operator writes it after the fact, folds
# changes together and deletes it with the pool. It reads back only the last settings, which are hints: the truth is in
# the ResourceClaims.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sharingaffinitypools.sharingaffinity.dev
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  group: sharingaffinity.dev
  scope: Cluster
  names:
    kind: SharingAffinityPool
    listKind: SharingAffinityPoolList
    plural: sharingaffinitypools
    singular: sharingaffinitypool
    shortNames: [sap]
    categories: [sharing-affinity]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      selectableFields:
        - jsonPath: .spec.driver
        - jsonPath: .spec.pool
      # The name has pool and driver. Beside a name of 74 characters, the default columns fit 120.
      additionalPrinterColumns:
        - name: Driver
          type: string
          priority: 1
          jsonPath: .spec.driver
        - name: Pool
          type: string
          priority: 1
          jsonPath: .spec.pool
        - name: Usable
          type: string
          description: The operator allocates from this pool
          jsonPath: .status.conditions[?(@.type=="Usable")].status
        - name: Devices
          type: integer
          priority: 1
          jsonPath: .status.counts.devices
        - name: Clean
          type: integer
          jsonPath: .status.counts.clean
        - name: Locked
          type: integer
          jsonPath: .status.counts.locked
        - name: Blocked
          type: integer
          description: Devices that take nothing new (Unreconstructable, Unknown, or unused on a node that is down)
          jsonPath: .status.counts.blocked
        - name: Closed
          type: integer
          description: Devices that are kept for a waiting pod
          priority: 1
          jsonPath: .status.counts.closed
        - name: Locks
          type: string
          description: Each lock with its number of holders, shortened
          priority: 1
          jsonPath: .status.summary
        - name: Reason
          type: string
          description: Reason of the Usable condition
          priority: 1
          jsonPath: .status.conditions[?(@.type=="Usable")].reason
        - name: Node
          type: string
          priority: 1
          jsonPath: .status.nodeName
        - name: Updated
          type: date
          description: When the operator last changed the status. It writes only after a change
          jsonPath: .metadata.managedFields[?(@.subresource=="status")].time
        - name: Age
          type: date
          priority: 1
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: |-
            SharingAffinityPool shows the devices of one pool, their locks, and the claims that use them. The operator
            writes this object for people to read. After a restart, it reads the devices' last settings from here.
            If you edit the object, no lock changes. While many pods start, it can be a minute old.
          type: object
          required: [spec]
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              description: The pool. It cannot be changed.
              type: object
              required: [driver, pool]
              x-kubernetes-validations:
                - rule: self == oldSelf
                  message: spec is immutable; the object stands for one pool
              properties:
                driver:
                  type: string
                  minLength: 1
                  maxLength: 63
                pool:
                  description: Name of the pool, as in the ResourceSlices.
                  type: string
                  minLength: 1
                  maxLength: 253
            status:
              type: object
              properties:
                nodeName:
                  description: The node that has the devices, if only one node has them.
                  type: string
                  maxLength: 253
                generation:
                  description: Generation of the pool.
                  type: integer
                  format: int64
                  minimum: 0
                keys:
                  description: The affinity keys. A claim must set each one that has no default.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 256
                  items:
                    type: string
                    maxLength: 63
                extractorsHash:
                  description: |-
                    Identifies the extractors that gave the devices' last settings. Present only if the pool keeps its
                    setting.
                  type: string
                  maxLength: 128
                summary:
                  description: 'All locks in one line, for example: eth1 subnet=a (2), eth2 subnet=b (1).'
                  type: string
                  maxLength: 1024
                counts:
                  description: Numbers of devices and holders in the whole pool.
                  type: object
                  properties:
                    devices:
                      type: integer
                      format: int64
                      minimum: 0
                    clean:
                      type: integer
                      format: int64
                      minimum: 0
                    locked:
                      type: integer
                      format: int64
                      minimum: 0
                    blocked:
                      description: Devices with an unknown lock, and idle devices that have a taint or whose node is down.
                      type: integer
                      format: int64
                      minimum: 0
                    closed:
                      description: Devices that are kept for a waiting pod, whatever their state. Absent if there are none.
                      type: integer
                      format: int64
                      minimum: 0
                    holders:
                      type: integer
                      format: int64
                      minimum: 0
                devices:
                  description: At most 1024 devices. Devices with holders come first.
                  type: array
                  maxItems: 1024
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name, state]
                    properties:
                      name:
                        type: string
                        minLength: 1
                        maxLength: 253
                      state:
                        description: |-
                          Clean: no claim uses the device. Locked: claims with the same keys use it.
                          Unreconstructable: the keys of its claims are unknown or differ, so it takes no new claims.
                          Unknown: claims use it, but the driver no longer publishes it, or the pool is incomplete.
                        type: string
                        enum: [Clean, Locked, Unreconstructable, Unknown]
                      message:
                        description: Why the device is in this state.
                        type: string
                        maxLength: 1024
                      closed:
                        description: True if the device is kept for a waiting pod. Less important pods cannot join it.
                        type: boolean
                      lock:
                        description: The value of each affinity key if the device is locked, cut to 256 characters.
                        type: object
                        maxProperties: 256
                        additionalProperties:
                          type: string
                      lastSetting:
                        description: The keys of a clean device's last lock, if the pool keeps its setting.
                        type: object
                        x-kubernetes-map-type: atomic
                        maxProperties: 256
                        additionalProperties:
                          type: string
                      retention:
                        description: |-
                          Of two clean devices, the one with the lower number changes its setting first. A locked device
                          keeps its number. Present only if the pool keeps its setting.
                        type: number
                      mayReturn:
                        description: |-
                          The workloads whose pods return to the device if they end while no operator runs. Present only
                          while some device is mixed in a pod label or namespace, or has a pod without a required label.
                          An entry without kind and name only says that such pods have shared the device.
                        type: array
                        maxItems: 256
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          properties:
                            kind:
                              description: The kind of the workload.
                              type: string
                            namespace:
                              description: The namespace of the pods.
                              type: string
                            name:
                              description: The name of the workload.
                              type: string
                            nodeName:
                              description: The node of the pods.
                              type: string
                            pods:
                              description: The pods that are on the device, or have left it and are not replaced yet.
                              type: integer
                              format: int64
                            labels:
                              description: The labels of these pods that keys read. An absent label is empty.
                              type: object
                              additionalProperties:
                                type: string
                      capacity:
                        description: Capacity of the device.
                        type: object
                        maxProperties: 64
                        additionalProperties:
                          type: string
                          maxLength: 64
                      freeCapacity:
                        description: Capacity that is still free.
                        type: object
                        maxProperties: 64
                        additionalProperties:
                          type: string
                          maxLength: 64
                      holderCount:
                        type: integer
                        format: int64
                        minimum: 0
                      holders:
                        description: The 16 oldest claims that use the device.
                        type: array
                        maxItems: 16
                        x-kubernetes-list-type: atomic
                        items:
                          type: object
                          required: [namespace, name]
                          properties:
                            namespace:
                              type: string
                              maxLength: 63
                            name:
                              description: Name of the ResourceClaim.
                              type: string
                              maxLength: 253
                            uid:
                              type: string
                              maxLength: 64
                            request:
                              description: The request that got the device, or request/subrequest.
                              type: string
                              maxLength: 127
                            shareID:
                              type: string
                              maxLength: 64
                conditions:
                  description: |-
                    Usable is True if the operator allocates devices from this pool.
                  type: array
                  maxItems: 8
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, lastTransitionTime, reason, message]
                    properties:
                      type:
                        type: string
                        maxLength: 316
                        pattern: '^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$'
                      status:
                        type: string
                        enum: ["True", "False", Unknown]
                      observedGeneration:
                        type: integer
                        format: int64
                        minimum: 0
                      lastTransitionTime:
                        type: string
                        format: date-time
                      reason:
                        type: string
                        minLength: 1
                        maxLength: 1024
                        pattern: '^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$'
                      message:
                        type: string
                        maxLength: 32768
