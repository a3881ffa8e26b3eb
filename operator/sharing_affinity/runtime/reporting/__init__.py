"""The writes for people: Events, conditions, views and metrics. No decision depends on them."""
