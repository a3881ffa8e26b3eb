"""What kopf runs: the start and end of the operator, its handlers, and the webhooks."""
