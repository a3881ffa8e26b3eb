"""Talks to the API server: login, requests, lists and watches."""
