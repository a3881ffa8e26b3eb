"""The engine's cache of the cluster. Watch events change the cache, and decisions and reports read it."""
