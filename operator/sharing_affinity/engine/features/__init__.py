"""What the engine does besides placing pods. Each feature attaches at :mod:`extension_points`.

:mod:`advice` and :mod:`drains` answer commands. They play features that may be off.
"""
