# Made by tools/chart.py from manifests/overlays/default: change it there.
apiVersion: v1
kind: ResourceQuota
metadata:
  labels: {app.kubernetes.io/part-of: sharing-affinity}
  name: sharing-affinity-operator
spec:
  scopeSelector:
    matchExpressions:
    - operator: In
      scopeName: PriorityClass
      values: [system-cluster-critical]
---
apiVersion: v1
kind: ResourceQuota
metadata:
  labels: {app.kubernetes.io/part-of: sharing-affinity}
  name: sharing-affinity-webhook
spec:
  scopeSelector:
    matchExpressions:
    - operator: In
      scopeName: PriorityClass
      values: [system-cluster-critical]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels: {app.kubernetes.io/name: sharing-affinity-operator, app.kubernetes.io/part-of: sharing-affinity}
  name: sharing-affinity-operator
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: sharing-affinity-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: sharing-affinity-operator, app.kubernetes.io/part-of: sharing-affinity}
    spec:
      containers:
      - args: [run]
        image: localhost/sharing-affinity/operator:0.9.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        name: operator
        ports:
        - {containerPort: 8080, name: http}
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits: {memory: 1Gi}
          requests: {cpu: 200m, memory: 256Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts:
        - {mountPath: /tmp, name: tmp}
        - {mountPath: /etc/sharing-affinity/metrics, name: metrics-token, readOnly: true}
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: sharing-affinity-operator
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels: {app.kubernetes.io/name: sharing-affinity-operator}
        matchLabelKeys: [pod-template-hash]
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
      - name: metrics-token
        secret: {optional: true, secretName: sharing-affinity-metrics}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels: {app.kubernetes.io/name: sharing-affinity-webhook, app.kubernetes.io/part-of: sharing-affinity}
  name: sharing-affinity-webhook
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: sharing-affinity-webhook}
  template:
    metadata:
      labels: {app.kubernetes.io/name: sharing-affinity-webhook, app.kubernetes.io/part-of: sharing-affinity}
    spec:
      containers:
      - args: [webhook]
        image: localhost/sharing-affinity/operator:0.9.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        name: webhook
        ports:
        - {containerPort: 9443, name: admission}
        - {containerPort: 8080, name: http}
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits: {memory: 256Mi}
          requests: {cpu: 20m, memory: 96Mi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts:
        - {mountPath: /tmp, name: tmp}
      priorityClassName: system-cluster-critical
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      serviceAccountName: sharing-affinity-webhook
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels: {app.kubernetes.io/name: sharing-affinity-webhook}
        matchLabelKeys: [pod-template-hash]
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {medium: Memory, sizeLimit: 16Mi}
        name: tmp
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels: {app.kubernetes.io/part-of: sharing-affinity}
  name: sharing-affinity-operator
spec:
  egress:
  - ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
  - ports:
    - {port: 443, protocol: TCP}
    - {port: 6443, protocol: TCP}
  ingress:
  - ports:
    - {port: http, protocol: TCP}
  podSelector:
    matchLabels: {app.kubernetes.io/name: sharing-affinity-operator}
  policyTypes: [Ingress, Egress]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels: {app.kubernetes.io/part-of: sharing-affinity}
  name: sharing-affinity-webhook
spec:
  egress:
  - ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
  - ports:
    - {port: 443, protocol: TCP}
    - {port: 6443, protocol: TCP}
  ingress:
  - ports:
    - {port: admission, protocol: TCP}
  - ports:
    - {port: http, protocol: TCP}
  podSelector:
    matchLabels: {app.kubernetes.io/name: sharing-affinity-webhook}
  policyTypes: [Ingress, Egress]
