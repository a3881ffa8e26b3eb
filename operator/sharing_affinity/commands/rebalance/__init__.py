"""Moves running pods to better devices. :mod:`procedure` has the rounds, and :mod:`replacement` one move."""
