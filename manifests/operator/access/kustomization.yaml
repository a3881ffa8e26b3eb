# Who the operator is and what it may do, without anything that runs: also used where it runs outside the cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - rbac.yaml
  - limited.yaml
  - moves.yaml
  - people.yaml
  - flowschemas.yaml
configurations:
  - kustomizeconfig.yaml
