subnet: subnet-a
image: registry.k8s.io/pause:3.10
# Each pod takes a quarter of a NIC, so these replicas fill two NICs.
replicas:
  api: 4
  web: 4
# At least the number of pods that one Deployment has on one NIC.
maxUnavailable: 2
