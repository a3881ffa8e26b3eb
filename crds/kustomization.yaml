apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - sharingaffinity.dev_sharingaffinityslices.yaml
  - sharingaffinity.dev_sharingaffinitypools.yaml
  - sharingaffinity.dev_sharingaffinitydrivers.yaml
  - sharingaffinity.dev_sharingaffinitynodegroups.yaml
