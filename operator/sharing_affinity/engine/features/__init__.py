"""What the engine does besides placing pods. Each feature attaches at :mod:`extension_points`.

`engine/core.py` wires the features to state, queue and placement, which import none of them. A feature calls
back only through its `Handle`. Repacking extends the classes of preemption. All that move pods follow the
rules of :mod:`moves`. The other features know each other only through reservations and the extension points.

:mod:`advice` and :mod:`drains` answer commands. They simulate features that may be off.
"""
