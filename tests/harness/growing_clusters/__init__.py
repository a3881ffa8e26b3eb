"""Clusters whose workloads arrive, grow and end, and a judge of the room that `Spread` leaves for them.

Only `player.py` imports the product. The judge sees where each pod landed, and packs the pods itself.
"""
