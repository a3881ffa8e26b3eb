# SharingAffinityNodeGroup: nodes with shared devices that an autoscaler adds and removes. The operator shows the
# autoscaler what locks need, through pause pods that the object owns. The name, the selector and the tolerations become
# part of these pods, so the schema accepts only what a pod accepts.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sharingaffinitynodegroups.sharingaffinity.dev
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  group: sharingaffinity.dev
  scope: Cluster
  names:
    kind: SharingAffinityNodeGroup
    listKind: SharingAffinityNodeGroupList
    plural: sharingaffinitynodegroups
    singular: sharingaffinitynodegroup
    shortNames: [sang]
    categories: [sharing-affinity]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Autoscaler
          type: string
          priority: 1
          jsonPath: .spec.autoscaler
        - name: Nodes
          type: integer
          description: Nodes that match the selector
          jsonPath: .status.nodes
        - name: Waiting
          type: integer
          description: Pods that wait for a new node
          jsonPath: .status.waitingPods
        - name: Asked
          type: integer
          description: Nodes that the autoscaler is asked for
          jsonPath: .status.askedNodes
        - name: Max
          type: integer
          jsonPath: .spec.maxNodes
        - name: Ready
          type: string
          description: The operator keeps nodes and asks for new ones
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Reason
          type: string
          description: Reason of the Ready condition
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
        - name: Heartbeat
          type: date
          description: When the operator last confirmed the status. After 2 minutes, the status is stale
          jsonPath: .status.lastHeartbeatTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: |-
            SharingAffinityNodeGroup names nodes with shared devices that Karpenter or Cluster Autoscaler manages. The
            operator asks for nodes when pods wait for a device, and keeps each node until its last holder ends. It
            does so with placeholder pods, which are deleted with this object.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 63
              message: the name becomes a label value, so it has at most 63 characters
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              required: [autoscaler, deviceClassNames, nodeSelector, maxNodes]
              x-kubernetes-validations:
                - rule: "!self.?consolidate.orValue(false) || self.autoscaler == 'ClusterAutoscaler'"
                  fieldPath: .consolidate
                  message: only for ClusterAutoscaler; remove the field
              properties:
                autoscaler:
                  description: The autoscaler that adds and removes the nodes. Each needs another form of placeholder pods.
                  type: string
                  enum: [Karpenter, ClusterAutoscaler]
                deviceClassNames:
                  description: The DeviceClasses whose devices a new node brings.
                  type: array
                  x-kubernetes-list-type: set
                  minItems: 1
                  maxItems: 32
                  items:
                    type: string
                    maxLength: 253
                    x-kubernetes-validations:
                      - rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                        message: must be the name of a DeviceClass, such as nic.example.com
                nodeSelector:
                  description: |-
                    Labels of the nodes. The autoscaler must know them before a node exists: use labels of the NodePool
                    or of the node group's template.
                  type: object
                  minProperties: 1
                  maxProperties: 32
                  x-kubernetes-validations:
                    - rule: self.all(key, !format.qualifiedName().validate(key).hasValue())
                      message: each key must be a label key, such as karpenter.sh/nodepool
                  additionalProperties:
                    type: string
                    maxLength: 63
                    x-kubernetes-validations:
                      - rule: self.matches('^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$')
                        message: must be a label value, with letters and digits, and with '-', '_' or '.' between them
                tolerations:
                  description: |-
                    Tolerations for the taints of the nodes, as in a pod. Each needs a key, and none may tolerate a node
                    that is cordoned, not ready or being removed: such a node would count as the one that was asked for.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 32
                  items:
                    type: object
                    required: [key]
                    x-kubernetes-validations:
                      - rule: self.?operator.orValue('') != 'Exists' || self.?value.orValue('') == ''
                        message: the operator Exists takes no value
                    properties:
                      key:
                        description: Key of the taint.
                        type: string
                        maxLength: 317
                        x-kubernetes-validations:
                          - rule: "!format.qualifiedName().validate(self).hasValue()"
                            message: must be the key of a taint, such as example.com/nics
                          - rule: >-
                              !(self in ['node.kubernetes.io/unschedulable', 'node.kubernetes.io/not-ready',
                              'karpenter.sh/disrupted', 'ToBeDeletedByClusterAutoscaler'])
                            message: remove this toleration; with it, placeholder pods go to unusable nodes, and no node is added
                      operator:
                        description: Equal, the default, compares the value. Exists tolerates any value.
                        type: string
                        enum: [Equal, Exists]
                      value:
                        description: Value of the taint.
                        type: string
                        maxLength: 63
                        x-kubernetes-validations:
                          - rule: self.matches('^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$')
                            message: must be a label value, with letters and digits, and with '-', '_' or '.' between them
                      effect:
                        description: "Effect of the taint. Unset: all effects."
                        type: string
                        enum: [NoSchedule, PreferNoSchedule, NoExecute]
                maxNodes:
                  description: |-
                    The operator asks for no node beyond this number. All nodes that match the selector count, and so do
                    nodes that are asked for. With 0 it only keeps the nodes that have holders.
                  type: integer
                  format: int32
                  minimum: 0
                  maximum: 2147483647
                startupTimeoutSeconds:
                  description: |-
                    How long a new node may take to get its first holder; 900 by default. Then the node is released. If it
                    has no usable device, the group pauses for the same time. Otherwise only the pods that it was meant
                    for do. Each further failure doubles the pause, up to 8 times this time. If a requested node has not
                    come after this time, the next group asks for one too.
                  type: integer
                  format: int32
                  default: 900
                  minimum: 1
                  maximum: 2147483647
                priorityCutoff:
                  description: |-
                    Pods with a lower priority neither ask for a node nor keep one. Unset: -10 for ClusterAutoscaler, as
                    its --expendable-pods-priority-cutoff, and no cut-off for Karpenter.
                  type: integer
                  format: int32
                  minimum: -2147483648
                  maximum: 2147483647
                consolidate:
                  description: |-
                    Lets Cluster Autoscaler remove a node whose holders have room on the group's other nodes in use, one
                    node at a time. The autoscaler then evicts these pods. Unset: false.
                  type: boolean
            status:
              description: What the operator found.
              type: object
              # Without the defaults, Helm and Flux take an object that no operator has seen for ready.
              default: {}
              properties:
                observedGeneration:
                  description: The generation of the spec that this status is about. 0 until the operator has seen one.
                  type: integer
                  format: int64
                  minimum: 0
                  default: 0
                nodes:
                  description: Number of nodes that match the selector.
                  type: integer
                  format: int64
                  minimum: 0
                waitingPods:
                  description: Number of pods that wait for a new node of the group.
                  type: integer
                  format: int64
                  minimum: 0
                askedNodes:
                  description: Number of nodes that the autoscaler is asked for.
                  type: integer
                  format: int64
                  minimum: 0
                failures:
                  description: How often in a row a new node brought no usable device in time.
                  type: integer
                  format: int64
                  minimum: 0
                pausedUntil:
                  description: The operator asks for no node before this time. A change of the spec ends the pause.
                  type: string
                  format: date-time
                releasedNode:
                  description: The node in use that Cluster Autoscaler may remove now, because of consolidate.
                  type: string
                  maxLength: 253
                lastHeartbeatTime:
                  description: |-
                    When the operator last confirmed this status. It does so about once a minute. After 2 minutes, no
                    operator works, and the status may be wrong.
                  type: string
                  format: date-time
                conditions:
                  description: |-
                    Ready: the operator keeps nodes and asks for new ones. Limited: waiting pods need more nodes than
                    maxNodes allows.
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
