# The webhook's process writes clientConfig.caBundle; applying this again leaves it alone.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: sharing-affinity
  labels:
    app.kubernetes.io/part-of: sharing-affinity
webhooks:
  - name: slices.webhook.sharingaffinity.dev
    # A node that starts must not hang on us: the operator judges every slice again and fails closed.
    failurePolicy: Ignore
    timeoutSeconds: 5
    sideEffects: None
    matchPolicy: Equivalent
    admissionReviewVersions: [v1]
    rules:
      - apiGroups: [sharingaffinity.dev]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [sharingaffinityslices]
        scope: Cluster
    clientConfig:
      service:
        namespace: sharing-affinity-system
        name: sharing-affinity-webhook
        path: /slices
        port: 443
  - name: drivers.webhook.sharingaffinity.dev
    # Without the webhook, the operator sets Ready=False.
    failurePolicy: Ignore
    timeoutSeconds: 5
    sideEffects: None
    matchPolicy: Equivalent
    admissionReviewVersions: [v1]
    rules:
      - apiGroups: [sharingaffinity.dev]
        apiVersions: [v1alpha1]
        operations: [CREATE, UPDATE]
        resources: [sharingaffinitydrivers]
        scope: Cluster
    clientConfig:
      service:
        namespace: sharing-affinity-system
        name: sharing-affinity-webhook
        path: /drivers
        port: 443
