"""Changing the extractors of pools in use: the effect on running claims, and the roll-out."""
