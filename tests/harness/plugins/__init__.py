"""Plugins of pytest, and what divides the tests into stages."""
