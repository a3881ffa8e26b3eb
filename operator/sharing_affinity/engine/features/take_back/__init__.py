"""Takes devices back for pending pods, by moving replicas together.

With `allocationPolicy: Spread`, pods that can move get every idle device (:mod:`lent_devices`). If a pod then
waits, :mod:`planner` asks :mod:`room_planner` for moves, under the operator's :mod:`policy`. The devices to
empty are closed to other pods (:mod:`emptying`). :mod:`limits` keeps the moves from going on without end.

The new pod of a move starts first, and no plan is stored for it. Each open move is stored in its pod, and the
next plan counts on the room that it frees.

With `--repack`, all this also applies to drivers that pack. Pods that cannot start first are then evicted,
after the other pods of their device have moved. These evictions are stored as a plan (:mod:`plans`).
"""
