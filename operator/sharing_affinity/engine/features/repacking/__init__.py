"""Frees devices for pending pods, by moving replicas to other devices that have the replicas' lock.

A repacking plan is a plan of :mod:`preemption` in which each victim's replacement has a reserved place. So
each module here extends its counterpart there. :mod:`moves` says which pods may move, and to which places.
"""
