"""How commands reach a cluster: login, rights, warnings about an outage, and loading it into an engine."""
