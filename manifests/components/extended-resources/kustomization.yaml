# Turns extended resources into claims, and lets the operator create their templates. SECURITY.md says what that right
# means. It changes no other object, so `kubectl apply -k` and `kubectl delete -k` also take this folder alone.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - conversion.yaml
  - rbac.yaml
  - templates.yaml
