"""Reads manifests without a cluster: the user's files, and the CRDs and policies that ship."""
