# An update stops the old pod first. Before you set maxSurge, add the option kubeletplugin.RollingUpdate.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: radio-driver, namespace: radio-driver}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: radio-driver}
  template:
    metadata:
      labels: {app.kubernetes.io/name: radio-driver}
    spec:
      serviceAccountName: radio-driver
      # Without the driver, no pod with a radio can start or end.
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers:
        - name: driver
          image: localhost/radio-driver:1
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
            - {name: plugin, mountPath: /var/lib/kubelet/plugins/radio.example.com}
            - {name: cdi, mountPath: /var/run/cdi}
      volumes:
        - name: registry
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: plugin
          hostPath: {path: /var/lib/kubelet/plugins/radio.example.com, type: DirectoryOrCreate}
        - name: cdi
          hostPath: {path: /var/run/cdi, type: DirectoryOrCreate}
