apiVersion: apps/v1
kind: Deployment
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-system
  labels: &labels
    app.kubernetes.io/name: sharing-affinity-operator
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # One allocates, the other has its caches warm and takes over.
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-operator
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: sharing-affinity-operator
      priorityClassName: system-cluster-critical
      # A stop drains writes for 5 s and releases the lease.
      terminationGracePeriodSeconds: 30
      securityContext:
        # No runAsUser: OpenShift assigns a UID, and elsewhere the image names one.
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          # Without it, the pods that a rolling update replaces count too, and the new ones share a node.
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: sharing-affinity-operator
      containers:
        - name: operator
          image: localhost/sharing-affinity/operator:0.9.0
          imagePullPolicy: IfNotPresent
          args: [run]
          ports:
            - name: http
              containerPort: 8080
          # No postStart hook hides the probe warnings of a start. The kubelet publishes a pod's address only
          # after the hook, and some networks pass no traffic until then.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 200m, memory: 256Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: metrics-token
              mountPath: /etc/sharing-affinity/metrics
              readOnly: true
      volumes:
        - name: tmp
          emptyDir: {}
        # manifests/monitoring has this Secret. Without it, the metrics that name namespaces are not served.
        - name: metrics-token
          secret:
            secretName: sharing-affinity-metrics
            optional: true
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Not minAvailable: a drain may always take one, also where somebody runs only one, or where none is well.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-operator
