"""Kubernetes' objects for devices: claims, classes, slices and taints."""
