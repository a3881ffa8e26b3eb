# The leader listens on the port that is named here, and writes clientConfig.caBundle.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: sharing-affinity-pod-webhook
  labels:
    app.kubernetes.io/part-of: sharing-affinity
webhooks:
  - name: delay.pods.sharingaffinity.dev
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    admissionReviewVersions: [v1]
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods/status]
        scope: Namespaced
    # One expression, because the API server evaluates all conditions, also for each status of a kubelet.
    matchConditions:
      - name: names-the-claims-of-a-new-pod
        expression: >-
          request.userInfo.username == 'system:serviceaccount:kube-system:resource-claim-controller'
          && !has(oldObject.status.resourceClaimStatuses)
          && !has(object.spec.nodeName) && !has(object.spec.schedulingGates)
    clientConfig:
      service:
        namespace: sharing-affinity-system
        name: sharing-affinity-pod-webhook
        path: /pods
        port: 9443
  # A dry run of `sharing-affinity doctor`, which shows whether the API server reaches the leader.
  - name: doctor.pods.sharingaffinity.dev
    failurePolicy: Ignore
    timeoutSeconds: 2
    sideEffects: None
    admissionReviewVersions: [v1]
    rules:
      - apiGroups: [sharingaffinity.dev]
        apiVersions: [v1alpha1]
        operations: [CREATE]
        resources: [sharingaffinitydrivers]
        scope: Cluster
    objectSelector:
      matchLabels:
        sharingaffinity.dev/doctor: pod-webhook
    clientConfig:
      service:
        namespace: sharing-affinity-system
        name: sharing-affinity-pod-webhook
        path: /doctor
        port: 9443
