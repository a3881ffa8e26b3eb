"""What the engine does besides placing pods. Each feature attaches at :mod:`extension_points`.

`engine/core.py` wires the features to state, queue and placement, which import none of them. A feature calls
back only through its `Handle`. Features know each other only through reservations and the extension points.

Three packages are no features, and serve them: :mod:`moves` has the rules for moving a pod,
:mod:`room_planner` finds the pods to move, and :mod:`plans` carries out the plans that are stored in pods.

:mod:`advice` and :mod:`drains` answer commands. They simulate features that may be off.
"""
