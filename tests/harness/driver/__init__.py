"""The mock driver, and the kubelet's end of it."""
