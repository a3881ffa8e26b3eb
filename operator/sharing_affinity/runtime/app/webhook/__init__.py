"""The admission webhook for SharingAffinitySlices. Authors of drivers see mistakes at once, not only in
conditions.

The webhook is a process of its own (``sharing-affinity webhook``), so that it does not affect allocation. It
only gives early feedback: the API server ignores its failures, so that starting nodes do not depend on it,
and the operator checks every slice again.

* `judging` finds the problems of a slice
* `peers` knows the other slices of its pool, from a watch
* `certificates` creates the TLS certificates
* `certificate_rotator` stores them in a Secret, and makes the API server trust them
* `server` is kopf's admission server with certificates that change while it runs
* `app` starts all of these

`pods` is another webhook, which the operator serves itself.
"""
