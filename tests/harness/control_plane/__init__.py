"""The operator and its neighbours on a real control plane, without kubelets."""
