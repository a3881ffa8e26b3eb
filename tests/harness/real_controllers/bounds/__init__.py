"""Histories in which two teams share the devices, and an administrator changes the driver's bounds.

`steps` draws them, and `player` carries them out. `judge` has the promises about the bounds; like the other
judges, it imports nothing of the product.
"""
