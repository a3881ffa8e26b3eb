"""Builders of Kubernetes objects. They need no engine and no cluster."""
