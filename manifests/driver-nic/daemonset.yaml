apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: affinity-driver-nic
  namespace: sharing-affinity-drivers
  labels:
    app.kubernetes.io/name: affinity-driver-nic
    app.kubernetes.io/part-of: sharing-affinity
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: affinity-driver-nic
  updateStrategy:
    type: RollingUpdate
    # The new pod serves before the old one goes: no pod has to wait for its devices, and slices stay published.
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: affinity-driver-nic
        app.kubernetes.io/part-of: sharing-affinity
    spec:
      serviceAccountName: affinity-driver-nic
      priorityClassName: system-node-critical
      # Without the driver no pod with a claim can end: it runs wherever pods run.
      tolerations:
        - operator: Exists
      terminationGracePeriodSeconds: 30
      containers:
        - name: driver
          image: localhost/sharing-affinity/driver:0.9.0
          imagePullPolicy: IfNotPresent
          # The empty address stands for all addresses, IPv4 and IPv6.
          args: [run, --log-format=json, --metrics-address=, --metrics-port=8080]
          env:
            # Also for other commands in this pod, such as `affinity-driver status`.
            - name: DRIVER_PROFILE
              value: nic
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: spec.nodeName
            - name: POD_UID
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.uid
          ports:
            - name: metrics
              containerPort: 8080
          # Ready, and so in the old pod's place, once the kubelet has accepted it.
          startupProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 90
          # Through the sockets the kubelet uses: a driver that lost them is dead to the node, however alive it looks.
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 30
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 20m
              memory: 96Mi
            limits:
              memory: 512Mi
          securityContext:
            # Root, to bind sockets and write files in the kubelet's folders; nothing else of a privileged container.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [DAC_OVERRIDE, FOWNER]
          volumeMounts:
            - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
            - {name: plugins, mountPath: /var/lib/kubelet/plugins}
            - {name: cdi, mountPath: /var/run/cdi}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # Same paths inside and outside: the kubelet dials the endpoint we name.
        - name: registry
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: DirectoryOrCreate}
        - name: plugins
          hostPath: {path: /var/lib/kubelet/plugins, type: DirectoryOrCreate}
        - name: cdi
          hostPath: {path: /var/run/cdi, type: DirectoryOrCreate}
        - name: tmp
          emptyDir: {}
