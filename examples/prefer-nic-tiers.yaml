# Adopts the example NIC driver, which must run with --no-affinity. New pods then prefer a NIC
# of their tier. No pod waits for one.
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
      preferred: true
