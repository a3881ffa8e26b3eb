"""What any long-running process needs: clocks, rate limits, logs, probes, and its memory limit."""
