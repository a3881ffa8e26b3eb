"""Histories of an administrator who reads no warning, with Kubernetes' own controllers."""
