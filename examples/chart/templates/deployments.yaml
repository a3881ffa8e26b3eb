{{- range $name, $replicas := .Values.replicas }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
spec:
  replicas: {{ $replicas }}
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: {{ $.Values.maxUnavailable }}
  selector:
    matchLabels:
      app: {{ $.Release.Name }}-{{ $name }}
  template:
    metadata:
      labels:
        app: {{ $.Release.Name }}-{{ $name }}
      annotations:
        sharingaffinity.dev/delete-by-device: "true" # old pods leave NIC by NIC
    spec:
      containers:
        - name: main
          image: {{ $.Values.image }}
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: {{ $.Release.Name }}-{{ $.Values.subnet }}
{{- end }}
