# KEP-5981, story 3: pods share a NIC only if they need the same subnet.
# For the quick start's cluster, with two clean NICs. See docs/stories.md#a-subnet.
#
#   kubectl apply -f examples/stories/subnet.yaml
#   kubectl wait --for=condition=Ready pod/net-a pod/net-b pod/net-c --timeout=3m
#   sharing-affinity locks --driver nic.sharingaffinity.dev
#
# Look at the column LOCK: net-a and net-b share the NIC with subnet-x, and net-c gets the other.
# net-d needs a third subnet. It waits, although both NICs have free slots:
#
#   kubectl scale deployment/net-d --replicas=1
#   sharing-affinity explain deployment net-d
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-x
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
              subnet: subnet-x
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-y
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
              subnet: subnet-y
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-z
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
              subnet: subnet-z
---
apiVersion: v1
kind: Pod
metadata:
  name: net-a
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: subnet-x
---
apiVersion: v1
kind: Pod
metadata:
  name: net-b
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: subnet-x
---
apiVersion: v1
kind: Pod
metadata:
  name: net-c
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: subnet-y
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: net-d
spec:
  replicas: 0 # arrives last, when you scale it
  selector:
    matchLabels: {app: net-d}
  template:
    metadata:
      labels: {app: net-d}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: subnet-z
