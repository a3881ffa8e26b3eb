"""Tiers that arrive one after the other on a cluster with Spread, with real controllers."""
