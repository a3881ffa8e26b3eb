"""Pods on real kubelets."""
