"""The checks of ``sharing-affinity lint``, which finds mistakes in manifest files without a cluster."""
