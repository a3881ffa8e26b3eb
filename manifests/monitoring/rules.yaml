# Alerts: the signals that KEP-5981 names for a rollback (group rollback), the health of the parts (group health),
# and missing devices and nodes (group capacity).
# Both replicas expose everything; what only the leader knows is taken from the leader.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: sharing-affinity
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  groups:
    - name: sharing-affinity.state
      interval: 30s
      rules:
        - record: sharing_affinity:locked_devices:max
          expr: max(sharing_affinity_locked_devices and on (instance) sharing_affinity_leader == 1)
        - record: sharing_affinity:unreconstructable_devices:max
          expr: max(sharing_affinity_unreconstructable_devices and on (instance) sharing_affinity_leader == 1)
        - record: sharing_affinity:pending_pods:max
          expr: max(sharing_affinity_pending_pods and on (instance) sharing_affinity_leader == 1)
        - record: sharing_affinity:decision_seconds:p99
          expr: histogram_quantile(0.99, sum by (le) (rate(sharing_affinity_decision_seconds_bucket[10m])))
    - name: sharing-affinity.rollback
      rules:
        - alert: SharingAffinityUnreconstructableDevices
          expr: >-
            min_over_time(sharing_affinity:unreconstructable_devices:max[6h]) > 0
            and sharing_affinity:unreconstructable_devices:max
            >= 0.9 * max_over_time(sharing_affinity:unreconstructable_devices:max[1d])
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: '{{ $value }} devices take no new claims because the keys of their holders are unknown or differ'
            description: Delete the pods that use these devices, or go back to the old extractors.
            runbook: docs/troubleshooting.md#sharingaffinityunreconstructabledevices
            runbook_url: docs/troubleshooting.md#sharingaffinityunreconstructabledevices
        - alert: SharingAffinityConflictsWithoutReuse
          expr: >-
            sum(rate(sharing_affinity_lock_conflict_total[30m]))
            > 3 * sum(rate(sharing_affinity_lock_conflict_total[1d]))
            and sum(rate(sharing_affinity_compatible_reuse_total[1h])) == 0
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: Many devices are locked to other values, and no claim joins a lock
            description: An extractor may return different values for equal settings.
            runbook: docs/troubleshooting.md#sharingaffinityconflictswithoutreuse
            runbook_url: docs/troubleshooting.md#sharingaffinityconflictswithoutreuse
        - alert: SharingAffinityNoKeysExtracted
          expr: >-
            sum(rate(sharing_affinity_no_keys_extracted_total[30m])) > 0.01
            and sum(rate(sharing_affinity_no_keys_extracted_total[30m]))
            > 3 * sum(rate(sharing_affinity_no_keys_extracted_total[1d]))
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: More claims than usual do not set an affinity key
            description: Users may write a version of the configuration that the extractors do not know.
            runbook: docs/troubleshooting.md#sharingaffinitynokeysextracted
            runbook_url: docs/troubleshooting.md#sharingaffinitynokeysextracted
        - alert: SharingAffinityPodsPending
          expr: >-
            quantile_over_time(0.95, sharing_affinity:pending_pods:max[2h])
            > 1.5 * quantile_over_time(0.95, sharing_affinity:pending_pods:max[7d])
            and quantile_over_time(0.95, sharing_affinity:pending_pods:max[2h]) > 5
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: '{{ $value }} pods wait for shared devices, more than in the week before'
            description: Run sharing-affinity capacity to tell a shortage from mistakes in pods and claims.
            runbook: docs/troubleshooting.md#sharingaffinitypodspending
            runbook_url: docs/troubleshooting.md#sharingaffinitypodspending
        - alert: SharingAffinityDecisionsSlow
          expr: sharing_affinity:decision_seconds:p99 > 0.1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: 'The operator needs {{ $value | humanizeDuration }} to decide about a pod (99th percentile)'
            description: Check if the CPU of the operator is throttled.
            runbook: docs/troubleshooting.md#sharingaffinitydecisionsslow
            runbook_url: docs/troubleshooting.md#sharingaffinitydecisionsslow
        - alert: SharingAffinityRestarts
          expr: changes(process_start_time_seconds{job="sharing-affinity-metrics"}[30m]) > 2
          labels: {severity: critical}
          annotations:
            summary: '{{ $labels.instance }} has restarted {{ $value }} times in half an hour'
            description: The last line of its log has the cause.
            runbook: docs/troubleshooting.md#sharingaffinityrestarts
            runbook_url: docs/troubleshooting.md#sharingaffinityrestarts
    - name: sharing-affinity.health
      rules:
        - alert: SharingAffinityMixedKeys
          expr: max(sharing_affinity_mixed_devices) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: 'Pods with different settings share {{ $value }} devices'
            description: Run sharing-affinity locks, and delete the pods of the claims that it names first.
            runbook: docs/troubleshooting.md#sharingaffinitymixedkeys
            runbook_url: docs/troubleshooting.md#sharingaffinitymixedkeys
        - alert: SharingAffinityNoLeader
          expr: (sum(sharing_affinity_leader) or vector(0)) < 1
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: No operator allocates devices
            description: New pods wait for shared devices. Running pods continue.
            runbook: docs/troubleshooting.md#sharingaffinitynoleader
            runbook_url: docs/troubleshooting.md#sharingaffinitynoleader
        - alert: SharingAffinityTwoLeaders
          expr: sum(sharing_affinity_leader) > 1
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: '{{ $value }} operators are leaders at the same time'
            description: Pods with different settings could get one device. Scale the Deployment to one replica.
            runbook: docs/troubleshooting.md#sharingaffinitytwoleaders
            runbook_url: docs/troubleshooting.md#sharingaffinitytwoleaders
        - alert: SharingAffinityFeedStale
          expr: sharing_affinity_feed_fresh == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: '{{ $labels.instance }} gets no updates about {{ $labels.kind }} objects'
            description: The operator allocates nothing until this is solved. /readyz shows the error.
            runbook: docs/troubleshooting.md#sharingaffinityfeedstale
            runbook_url: docs/troubleshooting.md#sharingaffinityfeedstale
        - alert: SharingAffinityWritesFail
          expr: >-
            sum by (outcome) (rate(sharing_affinity_claim_writes_total{outcome=~"rejected|forbidden|unknown"}[10m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: 'The API server does not accept allocations: {{ $labels.outcome }}'
            description: The log of the operator has the answers of the API server.
            runbook: docs/troubleshooting.md#sharingaffinitywritesfail
            runbook_url: docs/troubleshooting.md#sharingaffinitywritesfail
        - alert: SharingAffinityEvictionsFail
          # Attempts come in bursts with long rests. A refusal by a PodDisruptionBudget is no failure.
          expr: >-
            sum(increase(sharing_affinity_evictions_total{outcome="failed"}[1h])) > 10
            and sum(increase(sharing_affinity_evictions_total{outcome="evicted"}[1h])) == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: The operator cannot evict holders for pods of higher priority
            description: Run sharing-affinity doctor. The log of the operator has the answers of the API server.
            runbook: docs/troubleshooting.md#sharingaffinityevictionsfail
            runbook_url: docs/troubleshooting.md#sharingaffinityevictionsfail
        - alert: SharingAffinityPlannerErrors
          expr: sum by (planner) (increase(sharing_affinity_planner_errors_total[1h])) > 0
          labels: {severity: warning}
          annotations:
            summary: 'The {{ $labels.planner }} planner of the operator had an internal error'
            description: Allocation continues. Report a bug with the log of the operator.
            runbook: docs/troubleshooting.md#sharingaffinityplannererrors
            runbook_url: docs/troubleshooting.md#sharingaffinityplannererrors
        - alert: SharingAffinityAuditDifference
          expr: increase(sharing_affinity_audit_differences_total[1h]) > 0
          labels: {severity: critical}
          annotations:
            summary: The operator corrected an error in its memory
            description: Report a bug with the log of the operator.
            runbook: docs/troubleshooting.md#sharingaffinityauditdifference
            runbook_url: docs/troubleshooting.md#sharingaffinityauditdifference
        - alert: SharingAffinityLateWakeups
          expr: increase(sharing_affinity_late_wakeups_total[1h]) > 5
          labels: {severity: info}
          annotations:
            summary: Pods got their devices later than possible
            description: Report a bug with the Events of such a pod.
            runbook: docs/troubleshooting.md#sharingaffinitylatewakeups
            runbook_url: docs/troubleshooting.md#sharingaffinitylatewakeups
        - alert: SharingAffinityExtractorsFail
          expr: max(sharing_affinity_failing_slices) > 0 or max(sharing_affinity_failing_drivers) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: 'The extractors of {{ $value }} SharingAffinitySlices or SharingAffinityDrivers fail on claims'
            description: The condition ExtractorsHealthy of these objects names the extractors.
            runbook: docs/troubleshooting.md#sharingaffinityextractorsfail
            runbook_url: docs/troubleshooting.md#sharingaffinityextractorsfail
        - alert: SharingAffinityKeysIneffective
          expr: max(sharing_affinity_ineffective_keys) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: '{{ $value }} keys let different settings share a device'
            description: The condition KeysEffective of the SharingAffinityDriver names the key and the likely fix.
            runbook: docs/troubleshooting.md#sharingaffinitykeysineffective
            runbook_url: docs/troubleshooting.md#sharingaffinitykeysineffective
        - alert: SharingAffinityObjectsRefused
          expr: sum by (kind) (increase(sharing_affinity_refused_objects_total[1h])) > 0
          labels: {severity: warning}
          annotations:
            summary: 'The operator cannot read some {{ $labels.kind }} objects'
            description: The operator ignores these objects. Its log names them.
            runbook: docs/troubleshooting.md#sharingaffinityobjectsrefused
            runbook_url: docs/troubleshooting.md#sharingaffinityobjectsrefused
        - alert: SharingAffinityEventsDropped
          expr: sum(increase(sharing_affinity_events_dropped_total[1h])) > 100
          labels: {severity: info}
          annotations:
            summary: Some Events about pods are missing
            description: Use sharing-affinity explain instead.
            runbook: docs/troubleshooting.md#sharingaffinityeventsdropped
            runbook_url: docs/troubleshooting.md#sharingaffinityeventsdropped
        - alert: SharingAffinityLoopHeld
          expr: max_over_time(sharing_affinity_loop_lag_seconds[5m]) > 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: '{{ $labels.instance }} was blocked for {{ $value | humanizeDuration }}'
            description: Raise the CPU request of the process.
            runbook: docs/troubleshooting.md#sharingaffinityloopheld
            runbook_url: docs/troubleshooting.md#sharingaffinityloopheld
        - alert: SharingAffinityDecisionsLate
          expr: sharing_affinity_oldest_undecided_pod_seconds > 30
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: 'A pod has waited {{ $value | humanizeDuration }} for a decision of {{ $labels.instance }}'
            description: Raise the CPU request of the operator.
            runbook: docs/troubleshooting.md#sharingaffinitydecisionslate
            runbook_url: docs/troubleshooting.md#sharingaffinitydecisionslate
        - alert: SharingAffinityLongTurns
          expr: sharing_affinity_longest_turn_seconds > 5
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: 'One turn of {{ $labels.instance }} took {{ $value | humanizeDuration }}'
            description: New pods wait for the end of a turn. Raise the CPU request of the operator.
            runbook: docs/troubleshooting.md#sharingaffinitylongturns
            runbook_url: docs/troubleshooting.md#sharingaffinitylongturns
        - alert: SharingAffinityCertificateExpires
          expr: sharing_affinity_webhook_certificate_expiry_timestamp_seconds - time() < 7 * 86400
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: 'The webhook certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
            description: The webhook could not renew it. Its log says why.
            runbook: docs/troubleshooting.md#sharingaffinitycertificateexpires
            runbook_url: docs/troubleshooting.md#sharingaffinitycertificateexpires
        - alert: SharingAffinityPrepareRejected
          expr: sum by (driver, key) (increase(affinity_driver_affinity_rejections_total[30m])) > 0
          labels: {severity: warning}
          annotations:
            summary: 'Driver {{ $labels.driver }} refused a claim, because its device has another value of {{ $labels.key }}'
            description: Compare the driver's checks with its extractors. Do not turn sharing affinity off.
            runbook: docs/troubleshooting.md#sharingaffinitypreparerejected
            runbook_url: docs/troubleshooting.md#sharingaffinitypreparerejected
    - name: sharing-affinity.capacity
      rules:
        - alert: SharingAffinityShortage
          expr: >-
            sum by (driver) (sharing_affinity_waiting_pods{category="shortage"}
            and on (instance) sharing_affinity_leader == 1) > 0
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: '{{ $value }} pods wait for room on devices of driver {{ $labels.driver }}'
            description: Run sharing-affinity capacity to see how many nodes are missing, and what a drain would free.
            runbook: docs/troubleshooting.md#sharingaffinityshortage
            runbook_url: docs/troubleshooting.md#sharingaffinityshortage
        - alert: SharingAffinityNodeGroupPaused
          expr: max by (group) (sharing_affinity_node_group_paused) == 1
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: 'Node group {{ $labels.group }} asks for no nodes, because a new node brought no usable device'
            description: Check that the driver publishes matching devices on new nodes.
            runbook: docs/troubleshooting.md#sharingaffinitynodegrouppaused
            runbook_url: docs/troubleshooting.md#sharingaffinitynodegrouppaused
        - alert: SharingAffinityNodeGroupNotReady
          expr: >-
            max by (group) (sharing_affinity_node_group_ready) == 0
            unless max by (group) (sharing_affinity_node_group_paused) == 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: 'Node group {{ $labels.group }} is not ready'
            description: The reason of its condition Ready says why.
            runbook: docs/troubleshooting.md#sharingaffinitynodegroupnotready
            runbook_url: docs/troubleshooting.md#sharingaffinitynodegroupnotready
        - alert: SharingAffinityNodeGroupAtMaximum
          expr: >-
            max by (group) (sharing_affinity_node_group_waiting_pods) > 0
            and max by (group) (sharing_affinity_node_group_limited) == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: '{{ $value }} pods wait for node group {{ $labels.group }}, which has reached its maxNodes'
            description: Raise maxNodes, or free devices.
            runbook: docs/troubleshooting.md#sharingaffinitynodegroupatmaximum
            runbook_url: docs/troubleshooting.md#sharingaffinitynodegroupatmaximum
