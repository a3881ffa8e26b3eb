# The defaults of an early chart. helm upgrade --reuse-values renders today's templates with them.
image:
  repository: localhost/sharing-affinity/operator
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []
operator:
  replicas: 2
  featureGates: {}
  extraArgs: []
  priorityClassName: system-cluster-critical
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
webhook:
  enabled: true
  replicas: 2
  extraArgs: []
  priorityClassName: system-cluster-critical
  resources:
    requests: {cpu: 20m, memory: 96Mi}
    limits: {memory: 256Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
policies:
  enabled: true
  exemptNamespaces: ""
networkPolicy:
  enabled: true
monitoring:
  enabled: false
