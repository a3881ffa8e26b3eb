"""What any process needs: clocks, rate limits, logs, probes, its memory limit, and terminal output."""
