"""Tests a driver on a cluster, with real pods.

The driver needs `shareWithin`, or a key that is not preferred. The pod that must wait differs from the
others in one way. With two different configurations, it has other settings. Otherwise it has another value
of a `podLabel`, or, without such a key, a second namespace.

The pods get every label that a key reads, with the value `verify-a` or `verify-b`, or with one of the
`acceptedValues`. If several labels can differ, only one does.

The test uses one free device for about a minute, preferably on a node where no pod uses the driver. It
skips partitions that share counters with a device in use.
If no attribute tells several devices apart, all of them must be free, and they must be fewer than 64.

The claims have the user's DeviceClass, selectors, tolerations and capacity requests. If no device matches the
selectors of both claims, the test does without them. Other capacities get their default. If the default
leaves no room for a second claim, they get the smallest allowed amount.

The step `refuse` needs `--yes`, and is skipped for devices with binding conditions. A test of a label or of
`shareWithin` skips it too, because only the operator applies these rules.

A step is `wrong` if the driver refuses equal settings for half a minute, or if the pod that must wait gets
the device. :mod:`trial` says when it is `unknown`. An unfinished test exits with 1, because otherwise a
driver that prepares nothing would pass.
"""
