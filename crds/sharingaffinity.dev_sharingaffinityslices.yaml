# SharingAffinitySlice: the metadata slice of KEP-5981 as an object of its own, since no released Kubernetes has the
# field ResourceSlice.spec.sharingAffinity. Limits and immutability follow ResourceSlice (driver, pool, node fields)
# and the KEP (extractors). Lengths in schemas count characters; the KEP's 10 Ki are bytes, hence the CEL rule.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sharingaffinityslices.sharingaffinity.dev
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  group: sharingaffinity.dev
  scope: Cluster
  names:
    kind: SharingAffinitySlice
    listKind: SharingAffinitySliceList
    plural: sharingaffinityslices
    singular: sharingaffinityslice
    shortNames: [sas]
    categories: [sharing-affinity]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      selectableFields:
        - jsonPath: .spec.driver
        - jsonPath: .spec.nodeName
        - jsonPath: .spec.pool.name
      additionalPrinterColumns:
        - name: Driver
          type: string
          jsonPath: .spec.driver
        - name: Pool
          type: string
          jsonPath: .spec.pool.name
        - name: Generation
          type: integer
          jsonPath: .spec.pool.generation
        - name: Accepted
          type: string
          description: Every extractor compiles and stays within the cost budget
          jsonPath: .status.conditions[?(@.type=="Accepted")].status
        - name: Joined
          type: string
          description: The pool is complete, valid and fenced
          jsonPath: .status.conditions[?(@.type=="Joined")].status
        - name: Reason
          type: string
          description: Reason of the Joined condition
          jsonPath: .status.conditions[?(@.type=="Joined")].reason
        - name: Extractors
          type: string
          description: Whether the extractors work for the claims that exist (reason of the ExtractorsHealthy condition)
          jsonPath: .status.conditions[?(@.type=="ExtractorsHealthy")].reason
        - name: Cost
          type: integer
          description: Estimated worst-case CEL cost of all extractors of this slice
          priority: 1
          jsonPath: .status.estimatedCost
        - name: Node
          type: string
          priority: 1
          jsonPath: .spec.nodeName
        - name: Updated
          type: date
          description: When the operator last changed the status. It writes only after a change
          jsonPath: .metadata.managedFields[?(@.manager=="sharing-affinity")].time
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: |-
            SharingAffinitySlice declares, for every device of one DRA pool, which values of a claim's opaque
            configuration must agree before two claims may share a device. A driver publishes it beside the
            ResourceSlices of the pool. Its pool.resourceSliceCount counts the slices of both kinds; that of a
            ResourceSlice counts only the ResourceSlices.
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
              type: object
              required: [driver, pool, sharingAffinity]
              x-kubernetes-validations:
                - rule: "(has(self.nodeName) ? 1 : 0) + (has(self.nodeSelector) ? 1 : 0) + (has(self.allNodes) ? 1 : 0) == 1"
                  message: exactly one of nodeName, nodeSelector and allNodes must be set
                - rule: "has(self.nodeName) == has(oldSelf.nodeName) && (!has(self.nodeName) || self.nodeName == oldSelf.nodeName)"
                  message: nodeName is immutable; delete this object and create another
                  fieldPath: .nodeName
              properties:
                driver:
                  description: Name of the DRA driver; the same as in the ResourceSlices of the pool.
                  type: string
                  minLength: 1
                  maxLength: 63
                  pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'
                  x-kubernetes-validations:
                    - rule: self == oldSelf
                      message: driver is immutable; delete this object and create another
                nodeName:
                  description: The one node that has the devices of this pool.
                  type: string
                  minLength: 1
                  maxLength: 253
                  pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$'
                nodeSelector:
                  description: The nodes that reach the devices of this pool; exactly one term.
                  type: object
                  x-kubernetes-map-type: atomic
                  required: [nodeSelectorTerms]
                  properties:
                    nodeSelectorTerms:
                      type: array
                      x-kubernetes-list-type: atomic
                      minItems: 1
                      maxItems: 1
                      items:
                        type: object
                        x-kubernetes-map-type: atomic
                        properties:
                          matchExpressions:
                            type: array
                            x-kubernetes-list-type: atomic
                            maxItems: 64
                            items:
                              type: object
                              required: [key, operator]
                              properties:
                                key:
                                  type: string
                                  minLength: 1
                                  maxLength: 317
                                operator:
                                  type: string
                                  enum: [In, NotIn, Exists, DoesNotExist, Gt, Lt]
                                values:
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  maxItems: 1024
                                  items:
                                    type: string
                                    maxLength: 253
                          matchFields:
                            type: array
                            x-kubernetes-list-type: atomic
                            maxItems: 64
                            items:
                              type: object
                              required: [key, operator]
                              properties:
                                key:
                                  type: string
                                  minLength: 1
                                  maxLength: 317
                                operator:
                                  type: string
                                  enum: [In, NotIn, Exists, DoesNotExist, Gt, Lt]
                                values:
                                  type: array
                                  x-kubernetes-list-type: atomic
                                  maxItems: 1024
                                  items:
                                    type: string
                                    maxLength: 253
                allNodes:
                  description: Every node reaches the devices of this pool.
                  type: boolean
                  enum: [true]
                keepsSetting:
                  description: |-
                    True: a device of this pool keeps its setting after its last claim, so pods prefer a clean device
                    that last had their keys. It never admits or refuses a claim. The SharingAffinityDriver can set
                    this for all pools.
                  type: boolean
                pool:
                  description: The pool, joined with ResourceSlices by driver, name and generation.
                  type: object
                  required: [name, generation, resourceSliceCount]
                  properties:
                    name:
                      type: string
                      minLength: 1
                      maxLength: 253
                      pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*(/[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)*$'
                      x-kubernetes-validations:
                        - rule: self == oldSelf
                          message: pool.name is immutable; delete this object and create another
                    generation:
                      description: Only the newest generation found in ResourceSlices and SharingAffinitySlices counts.
                      type: integer
                      format: int64
                      minimum: 0
                    resourceSliceCount:
                      description: Number of all members of the pool, ResourceSlices and SharingAffinitySlices together.
                      type: integer
                      format: int64
                      minimum: 1
                sharingAffinity:
                  description: The affinity keys of the pool. A claim must supply each one that has no default.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  minItems: 1
                  maxItems: 8
                  items:
                    type: object
                    required: [name, expression]
                    properties:
                      name:
                        description: The affinity key; unique within the pool.
                        type: string
                        minLength: 1
                        maxLength: 63
                        pattern: '^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9_]([-A-Za-z0-9_.]*[A-Za-z0-9_])?$'
                      apiGroup:
                        description: |-
                          API group of the opaque configurations that are read, without a version. "*", the default,
                          stands for all.
                        type: string
                        minLength: 1
                        maxLength: 253
                        pattern: '^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)$'
                      kind:
                        description: Kind of the opaque configurations that are read. "*", the default, stands for all.
                        type: string
                        minLength: 1
                        maxLength: 63
                      expression:
                        description: |-
                          CEL over `parameters`, the parameters of one opaque configuration of this group and kind. It
                          returns the value of the key as a string, or "" if the configuration does not set the key.
                          Any error counts as a mistake of this slice and stops allocation of the pod. `object` is the
                          other name of `parameters`.
                        type: string
                        minLength: 1
                        maxLength: 10240
                        x-kubernetes-validations:
                          - rule: bytes(self).size() <= 10240
                            message: an expression has at most 10240 bytes of UTF-8
                      default:
                        description: |-
                          The value of the key if no configuration gives one. A lock names the key only if it has
                          another value. Such a key can be added while devices are in use. Unset: every claim
                          must supply the key.
                        type: string
                        minLength: 1
                        maxLength: 1024
            status:
              description: What the operator found, and the condition Published of the driver.
              type: object
              properties:
                estimatedCost:
                  description: Worst-case CEL cost of all extractors of this slice, as estimated for admission.
                  type: integer
                  format: int64
                  minimum: 0
                conditions:
                  description: |-
                    Accepted: every extractor compiles and the cost budget holds. Joined: the pool is complete, valid
                    and fenced, so that claims can be allocated from it. ExtractorsHealthy: no extractor fails on a
                    claim. Published (written by the driver): the API server stored devices and extractors as they
                    were sent.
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
