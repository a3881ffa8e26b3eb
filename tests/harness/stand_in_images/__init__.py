"""Stand-ins for the two images that the quick start pulls from Docker Hub, for machines without a registry.

They are made as root from Debian's packages and the pinned Go modules, and kept in the cache.
"Stand-ins on kind" in docs/reference/tested.md lists how they differ from the originals. Keep it complete.
"""
