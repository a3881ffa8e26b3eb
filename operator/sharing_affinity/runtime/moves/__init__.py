"""Carries out moves of pods through the API server. `rebalance` and the leader share :mod:`executor`."""
