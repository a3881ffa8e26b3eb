"""Plans the moves of ``sharing-affinity rebalance``: off mixed devices, and with `Spread` to less used ones.

The rules of a move are those of :mod:`moves`. This package chooses the pods. :mod:`devices` finds mixed and
crowded devices, :mod:`candidates` adds the caller's :mod:`scope` to the rules, and :mod:`room` minds the pods
that wait or will come. :mod:`planner` orders the moves, and :mod:`stays` explains the rest. The operator uses
none of it. Where a pod lacks a place, :mod:`room_planner` finds further moves, under the :mod:`policy` here.
"""
