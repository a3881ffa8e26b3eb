"""Leader election with a Lease, and the first steps of a new leader."""
