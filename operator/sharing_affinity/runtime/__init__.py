"""The operator: runs the engine on a cluster. Start at :mod:`replica` and its loop, :mod:`controller`.

* :mod:`app` has the kopf application and the webhooks.
* :mod:`leader` has the Lease, and the first steps of a new leader.
* :mod:`writes` sends the writes that allocation depends on; :mod:`reporting` writes Events and status.
* :mod:`scaling` keeps the placeholders of node groups.

The other modules, by when they are used:

* At the start: :mod:`settings`, :mod:`preflight`, :mod:`record_policy`.
* To time the loop's work: :mod:`routine`, :mod:`delayed_pods`, :mod:`plan_turns`.
* Reads and checks: :mod:`workload_reads`, :mod:`server_version`, :mod:`plan_rights`, :mod:`audit`.
* Other writes: :mod:`deletion_costs`, :mod:`extended_templates`, :mod:`mixed_keys`.
"""
