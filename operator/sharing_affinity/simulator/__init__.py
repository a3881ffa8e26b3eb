"""Asks an engine outside of the operator, for commands. Answers are data, which :mod:`cli` prints.

* Input: :mod:`loading` fills the engine, :mod:`leadership` finds the operator's settings, and
  :mod:`partial_view` says which answers the caller's rights allow. :mod:`workloads`, :mod:`holder_pods`,
  :mod:`last_settings` and :mod:`down_nodes` read further objects.
* ``simulate``: :mod:`offline` runs a :mod:`simulation`. :mod:`controller_manager`, :mod:`rollout_steps` and
  :mod:`kube_scheduler` play Kubernetes. :mod:`findings` and :mod:`pending` say what is wrong.
* ``explain``: :mod:`explanation` answers for a pod, or :mod:`reported` with rights in one namespace.
  :mod:`workload_pods` and :mod:`grouped_answers` extend that to workloads. Single causes have their own
  modules, such as :mod:`missing_keys` and :mod:`failed_starts`.
* ``locks``: :mod:`lock_view` and :mod:`mixing`.
* ``capacity``: :mod:`capacity` and :mod:`bounds`.
* The leader's plans: :mod:`foresight`, :mod:`preemption`, :mod:`repacking` and :mod:`reservations`.
"""
