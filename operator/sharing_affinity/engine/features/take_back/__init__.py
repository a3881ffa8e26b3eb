"""Takes devices back for pending pods, by moving replicas together. The new pod of a move starts first.

With `allocationPolicy: Spread`, pods that can move get every idle device (:mod:`lent_devices`). If a pod then
waits, :mod:`survey` and :mod:`options` list the devices that could be emptied, and :mod:`planner` chooses
among them. These are closed to other pods (:mod:`emptying`). :mod:`limits` keeps the moves from going on
without end. With `--repack`, all this also applies to drivers that pack. :mod:`on_demand` runs the same
planner for commands, also if the operator moves no pods.

No plan is stored. Each open move is stored in its pod, and the next plan counts on the room that it frees.
"""
