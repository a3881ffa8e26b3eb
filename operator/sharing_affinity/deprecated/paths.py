"""The released paths of modules that are gone. `bench/_any_release.py` reads this file by itself."""

from typing import Final

_FOLDERS: Final = {
    ("", "affinity"): "extraction extractors_file locks pools",
    ("", "process"): "_boolean_flags command_errors listening",
    ("", "runtime.app"): "driver_handlers kopf_app webhook",
    ("analysis", "checks"): "autoscaling bounds catalog claims devices drivers findings keys kueue "
    "named_holders snapshot",
    ("analysis.autoscaling", "checks.autoscaling"): "autoscalers first_groups node_groups scaling",
    ("analysis.keys", "checks.keys"): "counts differences extractors gaps history labels samples",
    ("api", "affinity"): "cost_advice holder_labels key_inputs unread",
    ("api", "api.apps"): "added_labels controllers jobs shares stateful_sets",
    ("api", "api.core"): "affinity node_features nodes pod_fields pod_groups pods refusals replicas "
    "resources storage surroundings",
    ("api", "api.dra"): "capacity_names claim_templates claims classes cordons lenient pod_labels slices "
    "taints",
    ("api", "api.parsing"): "decoding errors frozen json_numbers meta quantity raw_objects reader selectors "
    "spelling unseen",
    ("api", "api.sharing"): "bounds config_fields custom_objects extended_resources last_settings "
    "node_groups placeholders policy_parameter rollout",
    ("api", "api.stored"): "marks plans record",
    ("checks", "commands"): "doctor driver_manifests lint preflight verify",
    ("checks", "commands.cluster"): "rights",
    ("checks", "commands.components"): "conversion dry_run extended_resources placeholders",
    ("checks.conversion", "commands.components.conversion"): "mentions samples trials",
    ("checks.doctor", "checks.autoscaling"): "autoscalers node_groups",
    ("checks.doctor", "commands.doctor"): "cluster guards installation objects pod_webhook pods policies",
    ("checks.lint", "commands.lint"): "guards native slices warnings",
    ("checks.preflight", "commands.preflight"): "adoption changes cluster idle_workloads pods running_pods "
    "workloads",
    ("checks.verify", "commands.verify"): "choices outcomes planning requests samples trial",
    ("cli", "cli._cluster"): "_access _live _lock_pods _outage _what_if",
    ("cli", "cli._flags"): "_arguments _device _engine_options _explain_target _help _preemption",
    ("engine", "deprecated"): "side_effects",
    ("engine", "engine.placement.candidates"): "node_order",
    ("engine", "engine.placement.claims"): "pod_claims",
    ("engine", "engine.placement.filters"): "diagnosis",
    ("engine", "engine.queue"): "extraction_queue node_backoff pending_pods turns",
    ("engine", "engine.reports"): "fenced_classes lock_table",
    ("engine", "engine.state"): "versions",
    ("engine", "engine.state.devices"): "breaches device_index extractor_health holders node_index "
    "pool_cache",
    ("engine.features.node_groups", "engine.features.node_groups.planning"): "existing_nodes offers "
    "planned_group planned_locks planned_nodes planner requests unseen waiting",
    ("engine.placement", "engine.placement.candidates"): "headroom node_lists node_order reserve",
    ("engine.placement", "engine.placement.claims"): "pod_claims",
    ("engine.placement", "engine.placement.filters"): "attempt bind_order diagnosis hand_over ordinary",
    ("engine.placement", "engine.placement.ranking"): "avoidance contest demand node_choice packing room "
    "sample scores thrift warmth waste",
    ("engine.placement", "engine.placement.refusals"): "cordoned corrections hidden outages refusal",
    ("engine.placement", "engine.state"): "lasting",
    ("engine.state", "engine.state.devices"): "breaches clean_settings device_index extractor_health fill "
    "holders last_settings models node_index pool_cache pools scarcity selections withdrawals",
    ("inspection", "commands"): "capacity lock_view",
    ("inspection", "commands.cluster"): "down_nodes holder_pods last_settings leadership partial_view "
    "reservations unstarted_holders workloads",
    ("inspection", "commands.explain"): "binding_conditions claim_creation explanation failed_starts "
    "grouped_answers missing_keys odd_holders pod_devices reported stuck_holders "
    "workload_pods",
    ("inspection", "simulator"): "controller_manager findings foresight kueue loading "
    "missing_objects mixing offline pending pod_affinity preemption removal_order repacking rollout_steps "
    "simulation",
    ("manifests", "simulator"): "workloads",
    ("manifests", "simulator.api_server"): "admission applying budgets claim_rules crd_schema "
    "extended_resources fields inventory merge_keys new_pods pod_rules quoting removed_fields "
    "resource_tolerations rules runtime_classes typos validation volumes",
    ("manifests", "simulator.files"): "claim_templates documents errors kinds kustomize limits lines naming "
    "native_pools notes parsing request_keys scalars sources yaml_values",
    ("manifests.workloads", "simulator.workloads"): "autoscalers controllers workload",
    ("rollout", "commands.extractors"): "impact pools",
    ("runtime", "commands"): "drain",
    ("runtime", "kube"): "kinds reflector wire",
    ("runtime", "process"): "clock logs memory pacing probes",
    ("runtime", "runtime.leader"): "lease take_over",
    ("runtime", "runtime.reporting"): "conditions driver_conditions events metrics",
    ("runtime", "runtime.writes"): "claim_writes claims_client lost_writes policy_parameter writer",
    ("runtime.drain", "commands.drain"): "cordons evictor holders obstacles procedure rights",
    ("runtime.kube", "kube"): "access client connections decoders errors evictions heartbeats kinds login "
    "outcome reflector wire workloads",
    ("runtime.process", "process"): "clock logs memory pacing probes revisions spare_time",
    ("webhook", "runtime.app.webhook"): "app certificates judging keeper peers pods server",
}
"""By old and new folder, the modules that have kept their names."""
MOVED: Final = {
    **{
        f"{old}.{name}".lstrip("."): f"{new}.{name}"
        for (old, new), names in _FOLDERS.items()
        for name in names.split()
    },
    "analysis": "checks",
    "api.objects": "api.parsing.meta api.dra.taints api.dra.classes api.dra.claims api.dra.slices "
    "api.sharing.custom_objects",
    "api.selector_text": "api.parsing.selectors",
    "checks.doctor.queueing": "checks.kueue",
    "checks.doctor.waiting": "commands.doctor.cluster",
    "checks.lint.workloads": "commands.lint.slices",
    "checks.reading": "commands.cluster.checked_objects",
    "checks.verdicts": "checks.findings commands.cluster.rights",
    "cli._admission": "simulator.api_server.admission",
    "cli._doctor": "commands.doctor.cluster checks.findings commands.cluster.rights "
    "cli._printing.check_results",
    "cli._extractors": "cli.extractors.actions",
    "cli._files": "simulator.files.documents",
    "cli._keys": "commands.explain.missing_keys cli._printing.claim_keys",
    "cli._lint": "commands.lint.slices",
    "cli._native": "commands.lint.native",
    "cli._offline": "simulator.offline",
    "cli._output": "cli._printing.formats",
    "cli._preflight": "commands.preflight.cluster",
    "cli._requests": "simulator.files.request_keys",
    "cli._rollout": "cli.extractors.printing",
    "cli._schema": "simulator.api_server.crd_schema",
    "cli._verify": "commands.verify.trial",
    "cli._verify_plan": "commands.verify.planning",
    "engine.candidates": "engine.placement.candidates.devices",
    "engine.cluster_state": "engine.state.cluster_state engine.state.assumptions",
    "engine.features.node_groups.unserved": "engine.features.node_groups.planning.planned_group",
    "engine.placement.plain_pods": "engine.placement.ranking.scores",
    "engine.placement.ranking.plain_pods": "engine.placement.ranking.scores",
    "engine.reports.limit_use": "engine.reports.capacity",
    "inspection": "simulator",
    "inspection.in_turn": "simulator.offline",
    "inspection.kube_scheduler": "simulator.offline",
    "inspection.unread_configs": "commands.explain.missing_keys",
    "manifests": "simulator.files",
    "manifests.node_conditions": "simulator.api_server.inventory",
    "nodes.volumes.restrictions": "nodes.volumes.pod_volumes",
    "nodes.volumes.zones": "nodes.volumes.pod_volumes",
    "rollout": "commands.extractors",
    "runtime.client": "kube.client kube.errors kube.login",
    "runtime.kube": "kube",
    "runtime.kube.command_client": "kube.client",
    "runtime.kube.snapshot": "kube.snapshot commands.cluster.reader",
    "runtime.leftovers": "commands.cleanup",
    "runtime.process": "process",
    "runtime.snapshot": "kube.snapshot commands.cluster.reader",
    "runtime.views": "runtime.reporting.views runtime.reporting.statuses",
    "webhook.metrics": "runtime.app.webhook.app",
}
"""Each module that is gone, and the modules that have its names now."""
