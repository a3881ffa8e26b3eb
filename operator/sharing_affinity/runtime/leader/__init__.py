"""One replica leads: the Lease, and what a new leader does first."""
