"""Checks that autoscalers and node groups fit the locks of the drivers."""
