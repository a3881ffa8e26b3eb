# Replaces prefer-nic-tiers.yaml when no NIC is mixed. Pods then share a NIC only within their tier.
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: nic.sharingaffinity.dev
spec:
  sharingAffinity:
    - name: tier
      podLabel: example.com/tier
      default: none
