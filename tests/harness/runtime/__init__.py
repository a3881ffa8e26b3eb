"""The operator's loops in virtual time, without an API server."""
