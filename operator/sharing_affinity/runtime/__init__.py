"""The operator: runs the engine on a cluster. Start at :mod:`replica` and its loop, :mod:`controller`.

* :mod:`app` has what kopf runs, and the webhooks.
* :mod:`leader` has the Lease, and the first steps of a new leader.
* :mod:`writes` sends what allocation depends on, and :mod:`reporting` what people read.
* :mod:`scaling` keeps the placeholders of node groups.

The other modules, by when they are used:

* At the start: :mod:`settings`, :mod:`preflight`, :mod:`record_policy`.
* To time the loop's work: :mod:`routine`, :mod:`delayed_pods`, :mod:`plan_turns`.
* To read and check beside it: :mod:`workload_reads`, :mod:`server_version`, :mod:`plan_rights`, :mod:`audit`.
* To write beside it: :mod:`deletion_costs`, :mod:`extended_templates`, :mod:`mixed_keys`.
"""
