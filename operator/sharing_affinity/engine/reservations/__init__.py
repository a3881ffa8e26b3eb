"""Reserves device capacity for pods that do not have it yet.

Features add reservations to the :mod:`table`. Decisions, planners and explanations read the table only
through a :mod:`view`. Reservations follow from plans and pods, so nothing is stored.
"""
