# For clusters with the Prometheus operator: what to scrape, alerts, and the dashboard where Grafana's sidecar looks.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - service.yaml
  - servicemonitor.yaml
  - token.yaml
  - rules.yaml
configMapGenerator:
  - name: sharing-affinity-dashboard
    namespace: sharing-affinity-system
    files:
      - sharing-affinity.json=dashboard.json
    options:
      disableNameSuffixHash: true
      annotations:
        # Flux would take Grafana's variables for its own.
        kustomize.toolkit.fluxcd.io/substitute: disabled
      labels:
        app.kubernetes.io/part-of: sharing-affinity
        grafana_dashboard: "1"
