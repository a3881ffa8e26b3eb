apiVersion: apps/v1
kind: Deployment
metadata:
  name: sharing-affinity-webhook
  namespace: sharing-affinity-system
  labels: &labels
    app.kubernetes.io/name: sharing-affinity-webhook
    app.kubernetes.io/part-of: sharing-affinity
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-webhook
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: sharing-affinity-webhook
      priorityClassName: system-cluster-critical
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
              app.kubernetes.io/name: sharing-affinity-webhook
      containers:
        - name: webhook
          image: localhost/sharing-affinity/operator:0.9.0
          imagePullPolicy: IfNotPresent
          args: [webhook]
          ports:
            - name: admission
              containerPort: 9443
            - name: http
              containerPort: 8080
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
            requests: {cpu: 20m, memory: 96Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        # In memory: the certificate's key passes through it.
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sharing-affinity-webhook
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Not minAvailable: a drain may always take one, also where somebody runs only one, or where none is well.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-webhook
