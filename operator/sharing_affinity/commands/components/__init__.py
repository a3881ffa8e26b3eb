"""Checks the optional parts in manifests/components, for ``doctor`` and ``preflight``."""
