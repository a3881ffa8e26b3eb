apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: radio.example.com}
spec:
  selectors:
    - cel: {expression: device.driver == "radio.example.com"}
