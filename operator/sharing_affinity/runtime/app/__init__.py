"""The kopf application: the operator's start and shutdown, its handlers, and the webhooks."""
