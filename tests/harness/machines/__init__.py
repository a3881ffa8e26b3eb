"""Machines and programs that stand in for those of users."""
