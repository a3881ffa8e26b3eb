# SharingAffinityDriver: makes a DRA driver that knows nothing of sharing affinity take part in it, as CSIDriver does for
# storage. It is named after the driver. The operator fences the driver's devices with a DeviceTaintRule that the object
# owns, and applies the extractors to every pool of the driver.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: sharingaffinitydrivers.sharingaffinity.dev
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  group: sharingaffinity.dev
  scope: Cluster
  names:
    kind: SharingAffinityDriver
    listKind: SharingAffinityDriverList
    plural: sharingaffinitydrivers
    singular: sharingaffinitydriver
    shortNames: [sad]
    categories: [sharing-affinity]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Pools
          type: integer
          description: Pools that the driver has published
          jsonPath: .status.pools
        - name: Devices
          type: integer
          jsonPath: .status.devices
        - name: Fenced
          type: string
          description: kube-scheduler does not allocate the devices
          jsonPath: .status.conditions[?(@.type=="Fenced")].status
        - name: Ready
          type: string
          description: The fence holds, and the operator allocates the devices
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
            SharingAffinityDriver makes the devices of the DRA driver of the same name shared by affinity: two claims
            share a device only if the values that the extractors find in their configurations agree. Use it for
            drivers that publish no SharingAffinitySlices. Deleting it gives the devices back to kube-scheduler.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 63
              message: the name must be that of a DRA driver, which has at most 63 characters
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              required: [sharingAffinity]
              x-kubernetes-validations:
                - rule: >-
                    !has(self.acceptedValues) || self.sharingAffinity.size() == 0 || self.acceptedValues.all(key,
                    self.sharingAffinity.exists(e, e.name == key && !(has(e.preferred) && e.preferred)))
                  fieldPath: .acceptedValues
                  message: each key must be the name of an entry of spec.sharingAffinity that is not preferred
              properties:
                acceptedValues:
                  description: |-
                    The values that each key accepts, also in pools that publish their own extractors. A claim with
                    another value gets no device, and its pod is told the accepted values. Claims that have a device
                    keep it. A key that is not listed accepts all values.
                  type: object
                  maxProperties: 16
                  x-kubernetes-validations:
                    - rule: self.all(key, key.matches('^[A-Za-z0-9_][-A-Za-z0-9_./]{0,62}$'))
                      message: each key must be the name of an extractor
                  additionalProperties:
                    type: array
                    x-kubernetes-list-type: set
                    minItems: 1
                    maxItems: 4096
                    items:
                      type: string
                      minLength: 1
                      maxLength: 1024
                allocationPolicy:
                  description: |-
                    Spread: a pod gets the devices with the fewest claims, as time-sliced GPUs need. Pack or unset: a
                    pod joins devices that are in use. This also applies to pools that publish their own extractors.
                    It never admits or refuses a claim, and a change moves no pod.
                  type: string
                  enum: [Pack, Spread]
                configPrecedence:
                  description: |-
                    Last: each extractor reads only the last configuration of its group and kind, where those of the
                    claim follow those of the DeviceClass. If it gives no value, the key gets its default, never an
                    earlier value. Unset: the claim wins over the DeviceClass key by key, and two values in one of
                    them are an error.
                  type: string
                  enum: [Last]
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
                  type: object
                  properties:
                    default:
                      description: "The limit of each namespace that `namespaces` does not list. Unset: they have none."
                      type: integer
                      format: int32
                      minimum: 0
                      maximum: 2147483647
                    namespaces:
                      description: Higher or lower limits, by the name of the namespace.
                      type: object
                      maxProperties: 4096
                      x-kubernetes-validations:
                        - rule: self.all(name, name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$'))
                          message: each key must be the name of one namespace
                      additionalProperties:
                        type: integer
                        format: int32
                        minimum: 0
                        maximum: 2147483647
                maxExtraDevices:
                  description: |-
                    With Spread, how many more devices may be in use than packing would need: a number, or a percentage
                    of the devices, rounded down. It holds for each model of device, and only with a required key or
                    shareWithin. It never admits or refuses a claim, and a change moves no pod. Unset: 25%.
                  x-kubernetes-int-or-string: true
                  x-kubernetes-validations:
                    - rule: >-
                        type(self) == int ? self >= 0 : self.matches('^(100|[1-9]?[0-9])%$')
                      message: must be a number of devices, or a percentage from 0% to 100%; write a number without quotes
                shareWithin:
                  description: |-
                    Namespace: only claims of one namespace share a device. The lock gets the key `@namespace`, also
                    with an empty list of extractors, and in pools that publish their own. Claims that already share a
                    device keep it. Unset: claims of all namespaces can share a device.
                  type: string
                  enum: [Namespace]
                sharingAffinity:
                  description: |-
                    The affinity keys of all pools of the driver. A claim must supply every one that has no default
                    and is not preferred. With an empty list the operator allocates the devices without keys, so that
                    one claim can combine them with devices that have some.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  maxItems: 8
                  items:
                    type: object
                    required: [name]
                    x-kubernetes-validations:
                      - rule: "[has(self.field), has(self.expression), has(self.podLabel)].exists_one(set, set)"
                        message: exactly one of field, expression and podLabel must be set
                      - rule: "!has(self.podLabel) || !(has(self.apiGroup) || has(self.kind))"
                        message: podLabel reads no config, so leave out apiGroup and kind
                    properties:
                      name:
                        description: The affinity key; unique within the list.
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
                      field:
                        description: |-
                          The field of the configuration's parameters that has the value of the key, such as `subnet`
                          or `network.vlan`. It is a string, a number or a boolean. If it is absent, null or empty, the
                          configuration does not set the key. Set one of this, `expression` and `podLabel`.
                        type: string
                        maxLength: 1023
                        x-kubernetes-validations:
                          - rule: self.matches('^[-A-Za-z0-9_/]{1,63}([.][-A-Za-z0-9_/]{1,63}){0,15}$')
                            message: >-
                              must be the name of a field in the parameters, such as subnet, or up to 16 names with
                              dots between them, such as network.vlan; for anything else, write an expression
                      expression:
                        description: |-
                          CEL over `parameters`, the parameters of one opaque configuration of this group and kind. It
                          returns the value of the key as a string, or "" if the configuration does not set the key.
                          Any error counts as a mistake of this object and stops allocation of the pod. `object` is the
                          other name of `parameters`.
                        type: string
                        minLength: 1
                        maxLength: 10240
                        x-kubernetes-validations:
                          - rule: bytes(self).size() <= 10240
                            message: an expression has at most 10240 bytes of UTF-8
                      podLabel:
                        description: |-
                          The label of the pod that has the value of the key, such as `example.com/tier`. The value
                          is stored in the allocation, so changing the label of a running pod changes no lock. A claim
                          from before the key has its pod's present value. The driver never sees it.
                          Any user can set any label, so this is no security boundary.
                        type: string
                        maxLength: 317
                        x-kubernetes-validations:
                          - rule: "!format.qualifiedName().validate(self).hasValue()"
                            message: must be the key of a label, such as tier or example.com/tier, without a value
                      default:
                        description: |-
                          The value of the key if no configuration gives one: the setting that the driver then uses.
                          With `podLabel`: the value of pods without the label.
                          Unset: such a claim gets no device of the driver.
                        type: string
                        minLength: 1
                        maxLength: 1024
                      preferred:
                        description: |-
                          If true, the key only orders devices: those whose holders have the claim's value come first.
                          It is no part of the lock, and neither a missing value nor an error stops an allocation.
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
                pools:
                  description: Number of pools that the driver has published.
                  type: integer
                  format: int64
                  minimum: 0
                devices:
                  description: Number of devices in these pools.
                  type: integer
                  format: int64
                  minimum: 0
                keyHistory:
                  description: |-
                    The last entries of `spec.sharingAffinity` that were not preferred, the present ones last.
                    KeysEffective is False while an earlier one would keep claims apart that can now share a device.
                    Remove this field to accept that.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 16
                  items:
                    type: object
                    maxProperties: 8
                    additionalProperties:
                      type: string
                      maxLength: 10240
                lastHeartbeatTime:
                  description: |-
                    When the operator last confirmed this status. It does so about once a minute. After 2 minutes, no
                    operator works, and the status may be wrong.
                  type: string
                  format: date-time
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
                  type: array
                  maxItems: 16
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
