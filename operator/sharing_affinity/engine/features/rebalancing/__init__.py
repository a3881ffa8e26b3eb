"""Plans the moves of ``sharing-affinity rebalance``: off mixed devices, and with `Spread` to less used ones.

:mod:`movers` says who may move, :mod:`places` where a replacement would land, and :mod:`planner` in which
order. The operator uses none of it.
"""
