"""Asks an engine outside of the operator, for ``simulate``, ``explain`` and ``locks``. Answers are data."""
