apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata: {name: radio.example.com} # the name of the driver
spec:
  configPrecedence: Last
  sharingAffinity:
    - name: band
      apiGroup: radio.example.com
      kind: RadioConfig
      field: band
      default: uhf
