apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: crypto.example.com
spec:
  selectors:
    - cel:
        expression: device.driver == "crypto.example.com"
