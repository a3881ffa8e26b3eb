"""Sends the writes that allocation depends on, and reports how each write ended.

A decision counts at once (:mod:`assumptions`), until the claim is seen allocated, or the write has certainly
failed. Only the leader writes, because a resourceVersion does not protect two claims on one device. The bytes
of other programs are never encoded again, because the API server compares them.
"""
