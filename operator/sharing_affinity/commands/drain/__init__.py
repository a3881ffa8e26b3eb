"""The work of the commands ``drain`` and ``uncordon``. The operator does not use it."""
