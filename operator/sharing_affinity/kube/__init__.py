"""Talks to the API server: requests, lists and watches.

A throttled API server answers with 429. A request is then repeated after its ``Retry-After``, but after 60
seconds at the latest. A list starts again only if its continue token has expired. The limits differ:

* A request of a command: up to 10 times. A read is also repeated after a 5xx with ``Retry-After``.
* A page of a list that the operator or the webhook watches: until it comes. Other reads: up to 10 times.
* A status, condition, placeholder pod, fence or certificate: up to 10 times, within 30 seconds and one term
  of the leader. Then the write starts again from the current state.
* An allocation or a release: up to 3 times, after at most 7.5 seconds, and within the Lease. Then the
  operator decides again.
* An eviction, a plan, a claim template or the Lease: at the operator's next regular attempt.
* An Event: until it is written. The operator drops it if the problem is solved first.
* A request of a driver (``affinity_driver.kube``): up to 10 times within 10 seconds, then from the current
  state.
"""
