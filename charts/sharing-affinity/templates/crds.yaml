{{- /* Made by tools/chart.py from crds: change it there. */ -}}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  name: sharingaffinitydrivers.sharingaffinity.dev
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: sharingaffinity.dev
  names:
    categories:
    - sharing-affinity
    kind: SharingAffinityDriver
    listKind: SharingAffinityDriverList
    plural: sharingaffinitydrivers
    shortNames:
    - sad
    singular: sharingaffinitydriver
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - description: Pools that the driver has published
      jsonPath: .status.pools
      name: Pools
      type: integer
    - jsonPath: .status.devices
      name: Devices
      type: integer
    - description: kube-scheduler does not allocate the devices
      jsonPath: .status.conditions[?(@.type=="Fenced")].status
      name: Fenced
      type: string
    - description: The fence holds, and the operator allocates the devices
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - description: When the operator last confirmed the status. After 2 minutes, the status is stale
      jsonPath: .status.lastHeartbeatTime
      name: Heartbeat
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          SharingAffinityDriver makes the devices of the DRA driver of the same name shared by affinity: two claims
          share a device only if the values that the extractors find in their configurations agree. Use it for
          drivers that publish no SharingAffinitySlices. Deleting it gives the devices back to kube-scheduler.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              acceptedValues:
                additionalProperties:
                  items:
                    maxLength: 1024
                    minLength: 1
                    type: string
                  maxItems: 4096
                  minItems: 1
                  type: array
                  x-kubernetes-list-type: set
                description: |-
                  The values that each key accepts, also in pools that publish their own extractors. A claim with
                  another value gets no device, and its pod is told the accepted values. Claims that have a device
                  keep it. A key that is not listed accepts all values.
                maxProperties: 16
                type: object
                x-kubernetes-validations:
                - message: each key must be the name of an extractor
                  rule: self.all(key, key.matches('^[A-Za-z0-9_][-A-Za-z0-9_./]{0,62}$'))
              allocationPolicy:
                description: |-
                  Spread: a pod gets the devices with the fewest claims, as time-sliced GPUs need. Pack or unset: a
                  pod joins devices that are in use. This also applies to pools that publish their own extractors.
                  It never admits or refuses a claim, and a change moves no pod.
                enum:
                - Pack
                - Spread
                type: string
              configPrecedence:
                description: |-
                  Last: each extractor reads only the last configuration of its group and kind, where those of the
                  claim follow those of the DeviceClass. If it gives no value, the key gets its default, never an
                  earlier value. Unset: the claim wins over the DeviceClass key by key, and two values in one of
                  them are an error.
                enum:
                - Last
                type: string
              keepsSetting:
                description: |-
                  True: a device keeps its setting after its last claim, so pods prefer a clean device that last had
                  their keys. This also applies to pools that publish their own extractors. It never admits or
                  refuses a claim. False or unset: only pools whose SharingAffinitySlice has this field do so.
                type: boolean
              lockLimits:
                description: |-
                  How many devices of the driver a namespace may lock. Each device on which it has a claim counts. At
                  the limit, its claims only join devices that are locked to their values. Claims that have a device
                  keep it.
                properties:
                  default:
                    description: 'The limit of each namespace that `namespaces` does not list. Unset: they have none.'
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  namespaces:
                    additionalProperties:
                      format: int32
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                    description: Higher or lower limits, by the name of the namespace.
                    maxProperties: 4096
                    type: object
                    x-kubernetes-validations:
                    - message: each key must be the name of one namespace
                      rule: self.all(name, name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$'))
                type: object
              maxExtraDevices:
                description: |-
                  With Spread, how many more devices may be in use than packing would need: a number, or a percentage
                  of the devices, rounded down. It holds for each model of device, and only with a required key or
                  shareWithin. It never admits or refuses a claim, and a change moves no pod. Unset: 25%.
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must be a number of devices, or a percentage from 0% to 100%; write a number without quotes
                  rule: 'type(self) == int ? self >= 0 : self.matches(''^(100|[1-9]?[0-9])%$'')'
              shareWithin:
                description: |-
                  Namespace: only claims of one namespace share a device. The lock gets the key `@namespace`, also
                  with an empty list of extractors, and in pools that publish their own. Claims that already share a
                  device keep it. Unset: claims of all namespaces can share a device.
                enum:
                - Namespace
                type: string
              sharingAffinity:
                description: |-
                  The affinity keys of all pools of the driver. A claim must supply every one that has no default
                  and is not preferred. With an empty list the operator allocates the devices without keys, so that
                  one claim can combine them with devices that have some.
                items:
                  properties:
                    apiGroup:
                      description: |-
                        API group of the opaque configurations that are read, without a version. "*", the default,
                        stands for all.
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$
                      type: string
                    default:
                      description: |-
                        The value of the key if no configuration gives one: the setting that the driver then uses.
                        With `podLabel`: the value of pods without the label.
                        Unset: such a claim gets no device of the driver.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    expression:
                      description: |-
                        CEL over `parameters`, the parameters of one opaque configuration of this group and kind. It
                        returns the value of the key as a string, or "" if the configuration does not set the key.
                        Any error counts as a mistake of this object and stops allocation of the pod. `object` is the
                        other name of `parameters`.
                      maxLength: 10240
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: an expression has at most 10240 bytes of UTF-8
                        rule: bytes(self).size() <= 10240
                    field:
                      description: |-
                        The field of the configuration's parameters that has the value of the key, such as `subnet`
                        or `network.vlan`. It is a string, a number or a boolean. If it is absent, null or empty, the
                        configuration does not set the key. Set one of this, `expression` and `podLabel`.
                      maxLength: 1023
                      type: string
                      x-kubernetes-validations:
                      - message: must be the name of a field in the parameters, such as subnet, or up to 16 names with dots between them, such as network.vlan; for anything else, write an expression
                        rule: self.matches('^[-A-Za-z0-9_/]{1,63}([.][-A-Za-z0-9_/]{1,63}){0,15}$')
                    kind:
                      description: Kind of the opaque configurations that are read. "*", the default, stands for all.
                      maxLength: 63
                      minLength: 1
                      type: string
                    name:
                      description: The affinity key; unique within the list.
                      maxLength: 63
                      minLength: 1
                      pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9_]([-A-Za-z0-9_.]*[A-Za-z0-9_])?$
                      type: string
                    podLabel:
                      description: |-
                        The label of the pod that has the value of the key, such as `example.com/tier`. The value
                        is stored in the allocation, so changing the label of a running pod changes no lock. A claim
                        from before the key has its pod's present value. The driver never sees it.
                        Any user can set any label, so this is no security boundary.
                      maxLength: 317
                      type: string
                      x-kubernetes-validations:
                      - message: must be the key of a label, such as tier or example.com/tier, without a value
                        rule: '!format.qualifiedName().validate(self).hasValue()'
                    preferred:
                      description: |-
                        If true, the key only orders devices: those whose holders have the claim's value come first.
                        It is no part of the lock, and neither a missing value nor an error stops an allocation.
                      type: boolean
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: exactly one of field, expression and podLabel must be set
                    rule: '[has(self.field), has(self.expression), has(self.podLabel)].exists_one(set, set)'
                  - message: podLabel reads no config, so leave out apiGroup and kind
                    rule: '!has(self.podLabel) || !(has(self.apiGroup) || has(self.kind))'
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            required:
            - sharingAffinity
            type: object
            x-kubernetes-validations:
            - fieldPath: .acceptedValues
              message: each key must be the name of an entry of spec.sharingAffinity that is not preferred
              rule: '!has(self.acceptedValues) || self.sharingAffinity.size() == 0 || self.acceptedValues.all(key, self.sharingAffinity.exists(e, e.name == key && !(has(e.preferred) && e.preferred)))'
          status:
            default: {}
            description: What the operator found.
            properties:
              conditions:
                description: |-
                  Accepted: every extractor compiles and the cost budget holds. OthersAffected: workloads that exist
                  rely on kube-scheduler for these devices. Fenced: kube-scheduler does not allocate the devices.
                  Ready: the operator has taken over from kube-scheduler, also without pools.
                  ExtractorsHealthy: no extractor fails on a claim.
                  KeysConsistent: no device has claims whose configs differ in a required key.
                  PodsSeparated: no device has pods that differ in any key, or an unknown lock; False is no fault.
                  KeysEffective: no key is known to miss the setting that it should read.
                  ChecksPassed: the operator has found no mistake; otherwise the message has the codes.
                  Overridden: the driver publishes extractors of its own.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              devices:
                description: Number of devices in these pools.
                format: int64
                minimum: 0
                type: integer
              keyHistory:
                description: |-
                  The last entries of `spec.sharingAffinity` that were not preferred, the present ones last.
                  KeysEffective is False while an earlier one would keep claims apart that can now share a device.
                  Remove this field to accept that.
                items:
                  additionalProperties:
                    maxLength: 10240
                    type: string
                  maxProperties: 8
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              lastHeartbeatTime:
                description: |-
                  When the operator last confirmed this status. It does so about once a minute. After 2 minutes, no
                  operator works, and the status may be wrong.
                format: date-time
                type: string
              observedGeneration:
                default: 0
                description: The generation of the spec that this status is about. 0 until the operator has seen one.
                format: int64
                minimum: 0
                type: integer
              pools:
                description: Number of pools that the driver has published.
                format: int64
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: the name must be that of a DRA driver, which has at most 63 characters
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  name: sharingaffinitynodegroups.sharingaffinity.dev
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: sharingaffinity.dev
  names:
    categories:
    - sharing-affinity
    kind: SharingAffinityNodeGroup
    listKind: SharingAffinityNodeGroupList
    plural: sharingaffinitynodegroups
    shortNames:
    - sang
    singular: sharingaffinitynodegroup
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.autoscaler
      name: Autoscaler
      priority: 1
      type: string
    - description: Nodes that match the selector
      jsonPath: .status.nodes
      name: Nodes
      type: integer
    - description: Pods that wait for a new node
      jsonPath: .status.waitingPods
      name: Waiting
      type: integer
    - description: Nodes that the autoscaler is asked for
      jsonPath: .status.askedNodes
      name: Asked
      type: integer
    - jsonPath: .spec.maxNodes
      name: Max
      type: integer
    - description: The operator keeps nodes and asks for new ones
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Reason of the Ready condition
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - description: When the operator last confirmed the status. After 2 minutes, the status is stale
      jsonPath: .status.lastHeartbeatTime
      name: Heartbeat
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          SharingAffinityNodeGroup names nodes with shared devices that Karpenter or Cluster Autoscaler manages. The
          operator asks for nodes when pods wait for a device, and keeps each node until its last holder ends. It
          does so with placeholder pods, which are deleted with this object.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              autoscaler:
                description: The autoscaler that adds and removes the nodes. Each needs another form of placeholder pods.
                enum:
                - Karpenter
                - ClusterAutoscaler
                type: string
              consolidate:
                description: |-
                  Lets Cluster Autoscaler remove a node whose holders have room on the group's other nodes in use, one
                  node at a time. The autoscaler then evicts these pods. Unset: false.
                type: boolean
              deviceClassNames:
                description: The DeviceClasses whose devices a new node brings.
                items:
                  maxLength: 253
                  type: string
                  x-kubernetes-validations:
                  - message: must be the name of a DeviceClass, such as nic.example.com
                    rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                maxItems: 32
                minItems: 1
                type: array
                x-kubernetes-list-type: set
              maxNodes:
                description: |-
                  The operator asks for no node beyond this number. All nodes that match the selector count, and so do
                  nodes that are asked for. With 0 it only keeps the nodes that have holders.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
              nodeSelector:
                additionalProperties:
                  maxLength: 63
                  type: string
                  x-kubernetes-validations:
                  - message: must be a label value, with letters and digits, and with '-', '_' or '.' between them
                    rule: self.matches('^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$')
                description: |-
                  Labels of the nodes. The autoscaler must know them before a node exists: use labels of the NodePool
                  or of the node group's template.
                maxProperties: 32
                minProperties: 1
                type: object
                x-kubernetes-validations:
                - message: each key must be a label key, such as karpenter.sh/nodepool
                  rule: self.all(key, !format.qualifiedName().validate(key).hasValue())
              priorityCutoff:
                description: |-
                  Pods with a lower priority neither ask for a node nor keep one. Unset: -10 for ClusterAutoscaler, as
                  its --expendable-pods-priority-cutoff, and no cut-off for Karpenter.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              startupTimeoutSeconds:
                default: 900
                description: |-
                  How long a new node may take to get its first holder; 900 by default. Then the node is released. If it
                  has no usable device, the group pauses for the same time. Otherwise only the pods that it was meant
                  for do. Each further failure doubles the pause, up to 8 times this time. If a requested node has not
                  come after this time, the next group asks for one too.
                format: int32
                maximum: 2147483647
                minimum: 1
                type: integer
              tolerations:
                description: |-
                  Tolerations for the taints of the nodes, as in a pod. Each needs a key, and none may tolerate a node
                  that is cordoned, not ready or being removed: such a node would count as the one that was asked for.
                items:
                  properties:
                    effect:
                      description: 'Effect of the taint. Unset: all effects.'
                      enum:
                      - NoSchedule
                      - PreferNoSchedule
                      - NoExecute
                      type: string
                    key:
                      description: Key of the taint.
                      maxLength: 317
                      type: string
                      x-kubernetes-validations:
                      - message: must be the key of a taint, such as example.com/nics
                        rule: '!format.qualifiedName().validate(self).hasValue()'
                      - message: remove this toleration; with it, placeholder pods go to unusable nodes, and no node is added
                        rule: '!(self in [''node.kubernetes.io/unschedulable'', ''node.kubernetes.io/not-ready'', ''karpenter.sh/disrupted'', ''ToBeDeletedByClusterAutoscaler''])'
                    operator:
                      description: Equal, the default, compares the value. Exists tolerates any value.
                      enum:
                      - Equal
                      - Exists
                      type: string
                    value:
                      description: Value of the taint.
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: must be a label value, with letters and digits, and with '-', '_' or '.' between them
                        rule: self.matches('^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$')
                  required:
                  - key
                  type: object
                  x-kubernetes-validations:
                  - message: the operator Exists takes no value
                    rule: self.?operator.orValue('') != 'Exists' || self.?value.orValue('') == ''
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
            required:
            - autoscaler
            - deviceClassNames
            - nodeSelector
            - maxNodes
            type: object
            x-kubernetes-validations:
            - fieldPath: .consolidate
              message: only for ClusterAutoscaler; remove the field
              rule: '!self.?consolidate.orValue(false) || self.autoscaler == ''ClusterAutoscaler'''
          status:
            default: {}
            description: What the operator found.
            properties:
              askedNodes:
                description: Number of nodes that the autoscaler is asked for.
                format: int64
                minimum: 0
                type: integer
              conditions:
                description: |-
                  Ready: the operator keeps nodes and asks for new ones. Limited: waiting pods need more nodes than
                  maxNodes allows.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              failures:
                description: How often in a row a new node brought no usable device in time.
                format: int64
                minimum: 0
                type: integer
              lastHeartbeatTime:
                description: |-
                  When the operator last confirmed this status. It does so about once a minute. After 2 minutes, no
                  operator works, and the status may be wrong.
                format: date-time
                type: string
              nodes:
                description: Number of nodes that match the selector.
                format: int64
                minimum: 0
                type: integer
              observedGeneration:
                default: 0
                description: The generation of the spec that this status is about. 0 until the operator has seen one.
                format: int64
                minimum: 0
                type: integer
              pausedUntil:
                description: The operator asks for no node before this time. A change of the spec ends the pause.
                format: date-time
                type: string
              releasedNode:
                description: The node in use that Cluster Autoscaler may remove now, because of consolidate.
                maxLength: 253
                type: string
              waitingPods:
                description: Number of pods that wait for a new node of the group.
                format: int64
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: the name becomes a label value, so it has at most 63 characters
          rule: self.metadata.name.size() <= 63
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  name: sharingaffinitypools.sharingaffinity.dev
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: sharingaffinity.dev
  names:
    categories:
    - sharing-affinity
    kind: SharingAffinityPool
    listKind: SharingAffinityPoolList
    plural: sharingaffinitypools
    shortNames:
    - sap
    singular: sharingaffinitypool
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.driver
      name: Driver
      priority: 1
      type: string
    - jsonPath: .spec.pool
      name: Pool
      priority: 1
      type: string
    - description: The operator allocates from this pool
      jsonPath: .status.conditions[?(@.type=="Usable")].status
      name: Usable
      type: string
    - jsonPath: .status.counts.devices
      name: Devices
      priority: 1
      type: integer
    - jsonPath: .status.counts.clean
      name: Clean
      type: integer
    - jsonPath: .status.counts.locked
      name: Locked
      type: integer
    - description: Devices that take nothing new (Unreconstructable, Unknown, or unused on a node that is down)
      jsonPath: .status.counts.blocked
      name: Blocked
      type: integer
    - description: Devices that are kept for a waiting pod
      jsonPath: .status.counts.closed
      name: Closed
      priority: 1
      type: integer
    - description: Each lock with its number of holders, shortened
      jsonPath: .status.summary
      name: Locks
      priority: 1
      type: string
    - description: Reason of the Usable condition
      jsonPath: .status.conditions[?(@.type=="Usable")].reason
      name: Reason
      priority: 1
      type: string
    - jsonPath: .status.nodeName
      name: Node
      priority: 1
      type: string
    - description: When the operator last changed the status. It writes only after a change
      jsonPath: .metadata.managedFields[?(@.subresource=="status")].time
      name: Updated
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      priority: 1
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          SharingAffinityPool shows the devices of one pool, their locks, and the claims that use them. The operator
          writes this object for people to read. After a restart, it reads the devices' last settings from here.
          If you edit the object, no lock changes. While many pods start, it can be a minute old.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The pool. It cannot be changed.
            properties:
              driver:
                maxLength: 63
                minLength: 1
                type: string
              pool:
                description: Name of the pool, as in the ResourceSlices.
                maxLength: 253
                minLength: 1
                type: string
            required:
            - driver
            - pool
            type: object
            x-kubernetes-validations:
            - message: spec is immutable; the object stands for one pool
              rule: self == oldSelf
          status:
            properties:
              conditions:
                description: Usable is True if the operator allocates devices from this pool.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              counts:
                description: Numbers of devices and holders in the whole pool.
                properties:
                  blocked:
                    description: Devices with an unknown lock, and idle devices that have a taint or whose node is down.
                    format: int64
                    minimum: 0
                    type: integer
                  clean:
                    format: int64
                    minimum: 0
                    type: integer
                  closed:
                    description: Devices that are kept for a waiting pod, whatever their state. Absent if there are none.
                    format: int64
                    minimum: 0
                    type: integer
                  devices:
                    format: int64
                    minimum: 0
                    type: integer
                  holders:
                    format: int64
                    minimum: 0
                    type: integer
                  locked:
                    format: int64
                    minimum: 0
                    type: integer
                type: object
              devices:
                description: At most 1024 devices. Devices with holders come first.
                items:
                  properties:
                    capacity:
                      additionalProperties:
                        maxLength: 64
                        type: string
                      description: Capacity of the device.
                      maxProperties: 64
                      type: object
                    closed:
                      description: True if the device is kept for a waiting pod. Less important pods cannot join it.
                      type: boolean
                    freeCapacity:
                      additionalProperties:
                        maxLength: 64
                        type: string
                      description: Capacity that is still free.
                      maxProperties: 64
                      type: object
                    holderCount:
                      format: int64
                      minimum: 0
                      type: integer
                    holders:
                      description: The 16 oldest claims that use the device.
                      items:
                        properties:
                          name:
                            description: Name of the ResourceClaim.
                            maxLength: 253
                            type: string
                          namespace:
                            maxLength: 63
                            type: string
                          request:
                            description: The request that got the device, or request/subrequest.
                            maxLength: 127
                            type: string
                          shareID:
                            maxLength: 64
                            type: string
                          uid:
                            maxLength: 64
                            type: string
                        required:
                        - namespace
                        - name
                        type: object
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                    lastSetting:
                      additionalProperties:
                        type: string
                      description: The keys of a clean device's last lock, if the pool keeps its setting.
                      maxProperties: 256
                      type: object
                      x-kubernetes-map-type: atomic
                    lock:
                      additionalProperties:
                        type: string
                      description: The value of each affinity key if the device is locked, cut to 256 characters.
                      maxProperties: 256
                      type: object
                    mayReturn:
                      description: |-
                        The workloads whose pods return to the device if they end while no operator runs. Present only
                        while some device is mixed in a pod label or namespace, or has a pod without a required label.
                        An entry without kind and name only says that such pods have shared the device.
                      items:
                        properties:
                          kind:
                            description: The kind of the workload.
                            type: string
                          labels:
                            additionalProperties:
                              type: string
                            description: The labels of these pods that keys read. An absent label is empty.
                            type: object
                          name:
                            description: The name of the workload.
                            type: string
                          namespace:
                            description: The namespace of the pods.
                            type: string
                          nodeName:
                            description: The node of the pods.
                            type: string
                          pods:
                            description: The pods that are on the device, or have left it and are not replaced yet.
                            format: int64
                            type: integer
                        type: object
                      maxItems: 256
                      type: array
                      x-kubernetes-list-type: atomic
                    message:
                      description: Why the device is in this state.
                      maxLength: 1024
                      type: string
                    name:
                      maxLength: 253
                      minLength: 1
                      type: string
                    retention:
                      description: |-
                        Of two clean devices, the one with the lower number changes its setting first. A locked device
                        keeps its number. Present only if the pool keeps its setting.
                      type: number
                    state:
                      description: |-
                        Clean: no claim uses the device. Locked: claims with the same keys use it.
                        Unreconstructable: the keys of its claims are unknown or differ, so it takes no new claims.
                        Unknown: claims use it, but the driver no longer publishes it, or the pool is incomplete.
                      enum:
                      - Clean
                      - Locked
                      - Unreconstructable
                      - Unknown
                      type: string
                  required:
                  - name
                  - state
                  type: object
                maxItems: 1024
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              extractorsHash:
                description: |-
                  Identifies the extractors that gave the devices' last settings. Present only if the pool keeps its
                  setting.
                maxLength: 128
                type: string
              generation:
                description: Generation of the pool.
                format: int64
                minimum: 0
                type: integer
              keys:
                description: The affinity keys. A claim must set each one that has no default.
                items:
                  maxLength: 63
                  type: string
                maxItems: 256
                type: array
                x-kubernetes-list-type: atomic
              nodeName:
                description: The node that has the devices, if only one node has them.
                maxLength: 253
                type: string
              summary:
                description: 'All locks in one line, for example: eth1 subnet=a (2), eth2 subnet=b (1).'
                maxLength: 1024
                type: string
            type: object
        required:
        - spec
        type: object
    selectableFields:
    - jsonPath: .spec.driver
    - jsonPath: .spec.pool
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  name: sharingaffinityslices.sharingaffinity.dev
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: sharingaffinity.dev
  names:
    categories:
    - sharing-affinity
    kind: SharingAffinitySlice
    listKind: SharingAffinitySliceList
    plural: sharingaffinityslices
    shortNames:
    - sas
    singular: sharingaffinityslice
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.driver
      name: Driver
      type: string
    - jsonPath: .spec.pool.name
      name: Pool
      type: string
    - jsonPath: .spec.pool.generation
      name: Generation
      type: integer
    - description: Every extractor compiles and stays within the cost budget
      jsonPath: .status.conditions[?(@.type=="Accepted")].status
      name: Accepted
      type: string
    - description: The pool is complete, valid and fenced
      jsonPath: .status.conditions[?(@.type=="Joined")].status
      name: Joined
      type: string
    - description: Reason of the Joined condition
      jsonPath: .status.conditions[?(@.type=="Joined")].reason
      name: Reason
      type: string
    - description: Whether the extractors work for the claims that exist (reason of the ExtractorsHealthy condition)
      jsonPath: .status.conditions[?(@.type=="ExtractorsHealthy")].reason
      name: Extractors
      type: string
    - description: Estimated worst-case CEL cost of all extractors of this slice
      jsonPath: .status.estimatedCost
      name: Cost
      priority: 1
      type: integer
    - jsonPath: .spec.nodeName
      name: Node
      priority: 1
      type: string
    - description: When the operator last changed the status. It writes only after a change
      jsonPath: .metadata.managedFields[?(@.manager=="sharing-affinity")].time
      name: Updated
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          SharingAffinitySlice declares, for every device of one DRA pool, which values of a claim's opaque
          configuration must agree before two claims may share a device. A driver publishes it beside the
          ResourceSlices of the pool. Its pool.resourceSliceCount counts the slices of both kinds; that of a
          ResourceSlice counts only the ResourceSlices.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              allNodes:
                description: Every node reaches the devices of this pool.
                enum:
                - true
                type: boolean
              driver:
                description: Name of the DRA driver; the same as in the ResourceSlices of the pool.
                maxLength: 63
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                type: string
                x-kubernetes-validations:
                - message: driver is immutable; delete this object and create another
                  rule: self == oldSelf
              keepsSetting:
                description: |-
                  True: a device of this pool keeps its setting after its last claim, so pods prefer a clean device
                  that last had their keys. It never admits or refuses a claim. The SharingAffinityDriver can set
                  this for all pools.
                type: boolean
              nodeName:
                description: The one node that has the devices of this pool.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                type: string
              nodeSelector:
                description: The nodes that reach the devices of this pool; exactly one term.
                properties:
                  nodeSelectorTerms:
                    items:
                      properties:
                        matchExpressions:
                          items:
                            properties:
                              key:
                                maxLength: 317
                                minLength: 1
                                type: string
                              operator:
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                - Gt
                                - Lt
                                type: string
                              values:
                                items:
                                  maxLength: 253
                                  type: string
                                maxItems: 1024
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - key
                            - operator
                            type: object
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: atomic
                        matchFields:
                          items:
                            properties:
                              key:
                                maxLength: 317
                                minLength: 1
                                type: string
                              operator:
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                - Gt
                                - Lt
                                type: string
                              values:
                                items:
                                  maxLength: 253
                                  type: string
                                maxItems: 1024
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - key
                            - operator
                            type: object
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: atomic
                      type: object
                      x-kubernetes-map-type: atomic
                    maxItems: 1
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - nodeSelectorTerms
                type: object
                x-kubernetes-map-type: atomic
              pool:
                description: The pool, joined with ResourceSlices by driver, name and generation.
                properties:
                  generation:
                    description: Only the newest generation found in ResourceSlices and SharingAffinitySlices counts.
                    format: int64
                    minimum: 0
                    type: integer
                  name:
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*(/[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)*$
                    type: string
                    x-kubernetes-validations:
                    - message: pool.name is immutable; delete this object and create another
                      rule: self == oldSelf
                  resourceSliceCount:
                    description: Number of all members of the pool, ResourceSlices and SharingAffinitySlices together.
                    format: int64
                    minimum: 1
                    type: integer
                required:
                - name
                - generation
                - resourceSliceCount
                type: object
              sharingAffinity:
                description: The affinity keys of the pool. A claim must supply each one that has no default.
                items:
                  properties:
                    apiGroup:
                      description: |-
                        API group of the opaque configurations that are read, without a version. "*", the default,
                        stands for all.
                      maxLength: 253
                      minLength: 1
                      pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$
                      type: string
                    default:
                      description: |-
                        The value of the key if no configuration gives one. A lock names the key only if it has
                        another value. Such a key can be added while devices are in use. Unset: every claim
                        must supply the key.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    expression:
                      description: |-
                        CEL over `parameters`, the parameters of one opaque configuration of this group and kind. It
                        returns the value of the key as a string, or "" if the configuration does not set the key.
                        Any error counts as a mistake of this slice and stops allocation of the pod. `object` is the
                        other name of `parameters`.
                      maxLength: 10240
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: an expression has at most 10240 bytes of UTF-8
                        rule: bytes(self).size() <= 10240
                    kind:
                      description: Kind of the opaque configurations that are read. "*", the default, stands for all.
                      maxLength: 63
                      minLength: 1
                      type: string
                    name:
                      description: The affinity key; unique within the pool.
                      maxLength: 63
                      minLength: 1
                      pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9_]([-A-Za-z0-9_.]*[A-Za-z0-9_])?$
                      type: string
                  required:
                  - name
                  - expression
                  type: object
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            required:
            - driver
            - pool
            - sharingAffinity
            type: object
            x-kubernetes-validations:
            - message: exactly one of nodeName, nodeSelector and allNodes must be set
              rule: '(has(self.nodeName) ? 1 : 0) + (has(self.nodeSelector) ? 1 : 0) + (has(self.allNodes) ? 1 : 0) == 1'
            - fieldPath: .nodeName
              message: nodeName is immutable; delete this object and create another
              rule: has(self.nodeName) == has(oldSelf.nodeName) && (!has(self.nodeName) || self.nodeName == oldSelf.nodeName)
          status:
            description: What the operator found, and the condition Published of the driver.
            properties:
              conditions:
                description: |-
                  Accepted: every extractor compiles and the cost budget holds. Joined: the pool is complete, valid
                  and fenced, so that claims can be allocated from it. ExtractorsHealthy: no extractor fails on a
                  claim. Published (written by the driver): the API server stored devices and extractors as they
                  were sent.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - type
                  - status
                  - lastTransitionTime
                  - reason
                  - message
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              estimatedCost:
                description: Worst-case CEL cost of all extractors of this slice, as estimated for admission.
                format: int64
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        type: object
    selectableFields:
    - jsonPath: .spec.driver
    - jsonPath: .spec.nodeName
    - jsonPath: .spec.pool.name
    served: true
    storage: true
    subresources:
      status: {}
