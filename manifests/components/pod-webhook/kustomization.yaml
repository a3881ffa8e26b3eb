# Lets the operator allocate before kube-scheduler tries a pod. SECURITY.md says what its right means. It changes no
# other object, so `kubectl apply -k` and `kubectl delete -k` also take this folder alone.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - configuration.yaml
  - flowschema.yaml
  - networkpolicy.yaml
  - rbac.yaml
  - service.yaml
