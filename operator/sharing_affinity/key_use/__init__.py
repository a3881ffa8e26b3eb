"""What the keys of a SharingAffinityDriver read from the claims that exist, and which protect nothing.

All of it is advice. It is computed from a snapshot, so decisions do not pay for it.

Who warns of what:

* The gaps of :mod:`gaps`: `preflight -f`, `doctor`, `simulate`, `lint`, and the condition `KeysEffective`.
* A workload has the `podLabel`, but its pod template lacks it: `preflight -f`, `simulate` and `lint`.
* A change removes a key or `shareWithin`, or makes a key preferred: `preflight -f` and kubectl.
* An earlier key kept claims apart that can now share a device: `preflight -f`, `doctor`, and the condition.
* The SharingAffinityDriver has extractors, but the driver publishes its own, which win: `preflight -f` and
  `doctor`.

The condition follows new claims within a minute, and later in a large cluster. It names fields and the keys
of maps, but no value.
"""
