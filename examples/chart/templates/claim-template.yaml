apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  # A template cannot be edited, so each subnet has its own name.
  name: {{ .Release.Name }}-{{ .Values.subnet }}
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
            capacity:
              requests: {slots: "4"}
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: {{ .Values.subnet | quote }}
