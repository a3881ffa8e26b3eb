"""Computes how many nodes pending pods lack, and the placeholder pods that make an autoscaler add them.

There are three kinds of placeholder pods. An *ask pod* asks for a node, a *keep pod* keeps a node with
holders, and a *block pod* keeps ask pods off an idle node.

A *scale-up plan* lists the missing nodes. It takes an existing node, a *sample*, as the model for new ones.
Planning runs in a task of its own and spans events, so it works on a fork of the `Population`. The core only
learns which DeviceClasses will get devices.

An overdue node group keeps its requests while the next group asks, although two nodes can then come. A
withdrawn request would need a stored back-off, and would miss a machine that becomes free.
"""
