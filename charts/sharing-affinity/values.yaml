# The defaults render what manifests/overlays/default applies.

# Namespace of the operator and the webhook. It must exist. Empty: the namespace of the release.
namespaceOverride: ""
# Labels of all objects and pods, except the custom resource definitions.
commonLabels: {}
# Annotations of the same objects.
commonAnnotations: {}

image:
  # The image of the operator and the webhook, without its tag.
  repository: localhost/sharing-affinity/operator
  # The image's tag. Use a new one for each upgrade. Empty: the chart's appVersion.
  tag: ""
  # When a node pulls the image: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
  # Secrets for the registry, each as `NAME` or `{name: NAME}`.
  pullSecrets: []

operator:
  # One allocates, the other takes over.
  replicas: 2
  # DRASharingAffinity: false turns sharing affinity off for the whole cluster.
  featureGates: {}
  # When an extractor fails on a claim. abort: the claim's pod stays pending. withhold: the claim is allocated from other pools.
  extractorErrors: abort
  # For a pod that waits for a lock. jobs: close a device whose pods all end by themselves to pods of lower priority. close: close any device to less important pods. evict: also evict its holders; this lets the operator evict pods. off: nothing.
  lockPreemption: jobs
  # true: for a waiting pod, move replicas of a driver with Spread together; the new pod starts first. This lets the operator patch and evict pods. null: off, unless repack is true. false: off, and repack too; so does policies.enabled=false.
  movePods: null
  # Turn moves on, also for the replicas of a driver with Pack, and those that have to end before their replacement starts.
  repack: false
  # With moves or repacking, also move pods that have an emptyDir on disk. Its data is deleted, as in a rollout.
  deleteEmptyDirData: false
  # Flags of `sharing-affinity run`, such as --self-tainting-drivers=nic.example.com
  extraArgs: []
  # The priority class of the pods.
  priorityClassName: system-cluster-critical
  resources:
    # CPU and memory reserved for each pod.
    requests: {cpu: 200m, memory: 256Mi}
    # Resource limits of each pod.
    limits: {memory: 1Gi}
  # Labels of the nodes that the pods may run on.
  nodeSelector: {}
  # Node taints that the pods tolerate.
  tolerations: []
  # Node and pod affinity of the pods.
  affinity: {}
  # debug, info, warning or error. Empty: info.
  logLevel: ""
  # More labels of the pods.
  podLabels: {}
  # More annotations of the pods.
  podAnnotations: {}
  # Merged into the pod's securityContext, which has runAsNonRoot and the default seccomp profile.
  podSecurityContext: {}
  # Merged into the container's securityContext, which has a read-only file system and no capabilities.
  securityContext: {}

# Refuses invalid SharingAffinitySlices and SharingAffinityDrivers. Without it, their conditions show the same problems.
webhook:
  enabled: true
  replicas: 2
  # Flags of `sharing-affinity webhook`
  extraArgs: []
  # The priority class of the pods.
  priorityClassName: system-cluster-critical
  resources:
    # CPU and memory reserved for each pod.
    requests: {cpu: 20m, memory: 96Mi}
    # Resource limits of each pod.
    limits: {memory: 256Mi}
  # Labels of the nodes that the pods may run on.
  nodeSelector: {}
  # Node taints that the pods tolerate.
  tolerations: []
  # Node and pod affinity of the pods.
  affinity: {}
  # debug, info, warning or error. Empty: info.
  logLevel: ""
  # More labels of the pods.
  podLabels: {}
  # More annotations of the pods.
  podAnnotations: {}
  # Merged into the pod's securityContext, which has runAsNonRoot and the default seccomp profile.
  podSecurityContext: {}
  # Merged into the container's securityContext, which has a read-only file system and no capabilities.
  securityContext: {}

# Admission policies that keep users and schedulers from bypassing the operator.
policies:
  enabled: true
  # Comma-separated. Claims in these namespaces can bypass the operator.
  exemptNamespaces: ""

# For Karpenter and Cluster Autoscaler; it does not scale the operator.
autoscaling:
  # Let the operator create the placeholder pods of SharingAffinityNodeGroups, in the namespace sharing-affinity-placeholders.
  enabled: false
  # The image of the placeholder pods, with tag or digest. Empty: registry.k8s.io/pause:3.10.
  image: ""

extendedResources:
  # Turn the extended resources of labelled DeviceClasses, such as nvidia.com/gpu, into claims. This lets the operator create their templates.
  enabled: false

podWebhook:
  # Let the operator allocate before kube-scheduler tries a pod, so that most pods get no FailedScheduling warning.
  enabled: false

networkPolicy:
  enabled: true
  # TCP ports that the pods may connect to. `kubectl get endpointslice kubernetes -n default` shows the API server's.
  apiServerPorts: [443, 6443]

# ResourceQuotas without a limit for the pods' priority classes. GKE creates no pods without them.
resourceQuota:
  enabled: true

# ServiceMonitors with their token, PrometheusRule and the Grafana dashboard; needs the Prometheus operator's definitions.
monitoring:
  enabled: false
  # The address of the folder with docs/, with a slash at the end. Alerts link their runbooks below it.
  docsUrl: ""
