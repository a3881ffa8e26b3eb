# KEP-5981, story 1: pods share a NIC only if they need the same RDMA partition key.
# For the quick start's cluster, with two clean NICs. See docs/stories.md#an-rdma-partition-key.
#
#   kubectl apply -f examples/stories/rdma.yaml
#   kubectl wait --for=condition=Ready pod/rdma-a pod/rdma-b pod/rdma-c --timeout=3m
#   sharing-affinity locks --driver nic.sharingaffinity.dev
#
# Look at the column LOCK: rdma-a and rdma-b share the NIC with 0x8001, and rdma-c gets the other NIC.
# rdma-d needs a third key. It waits, although both NICs have free slots:
#
#   kubectl scale deployment/rdma-d --replicas=1
#   sharing-affinity explain deployment rdma-d
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: pkey-8001
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: fabric
              pkey: "0x8001"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: pkey-8002
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: fabric
              pkey: "0x8002"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: pkey-8003
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: fabric
              pkey: "0x8003"
---
apiVersion: v1
kind: Pod
metadata:
  name: rdma-a
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: pkey-8001
---
apiVersion: v1
kind: Pod
metadata:
  name: rdma-b
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: pkey-8001
---
apiVersion: v1
kind: Pod
metadata:
  name: rdma-c
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: pkey-8002
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: rdma-d
spec:
  replicas: 0 # arrives last, when you scale it
  selector:
    matchLabels: {app: rdma-d}
  template:
    metadata:
      labels: {app: rdma-d}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: pkey-8003
