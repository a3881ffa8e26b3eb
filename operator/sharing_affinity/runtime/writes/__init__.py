"""The writes that allocation depends on, and how each of them ended."""
