apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: ring-red}
spec:
  spec:
    devices:
      requests: [{name: crypto, exactly: {deviceClassName: crypto.example.com}}]
      config:
        - opaque:
            driver: crypto.example.com
            parameters:
              apiVersion: crypto.example.com/v1
              kind: CryptoConfig
              keyRing: red
              queues: 4
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: red}
spec:
  replicas: 3
  selector: {matchLabels: {app: red}}
  template:
    metadata: {labels: {app: red}}
    spec:
      terminationGracePeriodSeconds: 1
      resourceClaims: [{name: crypto, resourceClaimTemplateName: ring-red}]
      containers:
        - name: main
          image: busybox:1.37
          command: [sleep, "86400"]
          resources: {claims: [{name: crypto}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: ring-blue}
spec:
  spec:
    devices:
      requests: [{name: crypto, exactly: {deviceClassName: crypto.example.com}}]
      config:
        - opaque:
            driver: crypto.example.com
            parameters:
              apiVersion: crypto.example.com/v1
              kind: CryptoConfig
              keyRing: blue
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: blue}
spec:
  replicas: 1
  selector: {matchLabels: {app: blue}}
  template:
    metadata: {labels: {app: blue}}
    spec:
      terminationGracePeriodSeconds: 1
      resourceClaims: [{name: crypto, resourceClaimTemplateName: ring-blue}]
      containers:
        - name: main
          image: busybox:1.37
          command: [sleep, "86400"]
          resources: {claims: [{name: crypto}]}
