"""A DRA driver for crypto accelerators."""
