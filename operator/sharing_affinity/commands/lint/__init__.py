"""Finds problems of objects in files."""
