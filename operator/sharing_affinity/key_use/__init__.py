"""What the keys of a SharingAffinityDriver read from the claims that exist, and which protect nothing.

All of it is advice. It is computed from a snapshot, so decisions do not pay for it.
"""
