"""The capacity that is promised to pods which do not have it yet.

Features put their promises into the :mod:`table`. Decisions, planners and explanations read it only through a
:mod:`view`. Reservations follow from plans and pods, so nothing is stored.
"""
