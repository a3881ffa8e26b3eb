# Two settings that cannot share a radio.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: uhf}
spec:
  spec:
    devices:
      requests:
        - name: radio
          exactly: {deviceClassName: radio.example.com}
      config:
        - opaque:
            driver: radio.example.com
            parameters: {apiVersion: radio.example.com/v1, kind: RadioConfig, band: uhf}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: vhf}
spec:
  spec:
    devices:
      requests:
        - name: radio
          exactly: {deviceClassName: radio.example.com}
      config:
        - opaque:
            driver: radio.example.com
            parameters: {apiVersion: radio.example.com/v1, kind: RadioConfig, band: vhf}
