"""Where released names are today. `modules` has the modules that moved as a whole."""

import sys

from sharing_affinity.deprecated import first_use
from sharing_affinity.deprecated.forwarding import Names

_LIMITS = {
    ".allocator.budget": "MAX_ALL_STEPS MAX_STEPS",
    ".engine.placement.ranking.contest": "MAX_COMPARED",
    ".engine.placement.filters.hand_over": "MAX_ORDINARY",
    ".engine.durations": "ORDINARY_DELAY=HAND_OVER_RECHECK REPAIR_DELAY=BOUND_POD_REPAIR_DELAY",
    ".engine.placement.refusals.refusal": "MANY_NODES",
}
_TABLE = {
    ".allocator": {".allocator.model": "Chosen", ".deprecated.builder": "Builder KeysOf"},
    ".allocator.model": {".deprecated.builder": "KeysOf"},
    ".allocator.prepare": {
        ".allocator": "NodePool pools_on_node",
        ".allocator.selectors": "Verdict",
        ".deprecated.builder": "Builder CandidatesOf",
    },
    ".api": {
        ".api.dra.claims": "DeviceRequest SubRequest",
        ".api.core.pods": "PodClaim",
        ".api.keys": "key_map",
        ".api.dra.taints": "Taint Toleration",
    },
    ".api.core_objects": {
        ".api.core.affinity": "PodAffinityTerm Spread",
        ".api.core.nodes": "Node NodeTaint PodToleration parse_node",
        ".api.core.pods": "HostPort Pod PodClaim parse_pod",
        ".api.core.refusals": "FOR_CLAIMS Refusal",
        ".api.core.resources": "Amounts pod_requests",
        ".api.core.storage": "Volume VolumeClaim parse_volume parse_volume_claim",
    },
    ".checks.doctor.conditions": {".commands.doctor.objects": "check=_conditions"},
    ".checks.preflight.key_changes": {".commands.preflight.changes": "findings=_lost_keys"},
    ".checks.verify.labels": {".commands.verify.samples": "choose=choose_labels"},
    ".cli.explain": {".commands.explain.explanation": "explanation", ".cli._printing.explanations": "ranges"},
    ".engine": {".engine.types": "DeviceVerdict Diagnosis Event NodeVerdict"},
    ".engine.auditing": {".engine.audit": "STEP audit misplaced rebuild"},
    ".engine.deciding": {**_LIMITS, ".engine.placement.placer": "DETAIL Decider=Placer"},
    ".engine.extracting": {".engine.queue.extraction_queue": "Extractors Extractions=ExtractionQueue"},
    ".engine.matching": {
        ".engine": "PoolId",
        ".engine.state.devices.device_index": "Signature AT_ONCE TooManySignatures signature Matches",
    },
    ".engine.openings": {".engine.state.devices.node_index": "Place Tally Openings place_of"},
    ".engine.placement": {**_LIMITS, ".engine.placement.placer": "Placer DETAIL"},
    ".engine.placement.candidates": {
        ".engine.placement.candidates.devices": "affinity_problem has_spare_devices matching_devices "
        "ordinary_problem"
    },
    ".engine.placement.filters.attempt": {".allocator.budget": "MAX_ALL_STEPS MAX_STEPS"},
    ".engine.placement.placer": _LIMITS,
    ".engine.published": {".engine.state.devices.pool_cache": "Refreshed"},
    ".engine.releasing": {".engine.releases": "is_own"},
    ".engine.setbacks": {".engine.queue.node_backoff": "Exclusion"},
    ".engine.views": {".engine.reports.lock_table": "affinity_pools lock_table slice_status fingerprint"},
    ".engine.world": {
        ".engine.state.cluster_state": "World=ClusterState",
        ".engine.state.assumptions": "ClaimKey Assumption",
    },
    ".inspection.bounds": {".commands.capacity": "describe=_bounds"},
    ".inspection.replaced_templates": {".commands.explain.claim_creation": "notes=replaced_templates"},
    ".node_group_handlers": {".runtime.app.kopf_app": "make_registry=_node_group_registry"},
    ".nodes": {".deprecated.fit": "Fit resource_fit volume_reason"},
    ".nodes.fit": {".deprecated.fit": "Fit resource_fit volume_reason"},
    ".nodes.usage": {".deprecated.nodes": "Found Kind kind_of"},
    ".nodes.volumes.limits": {".nodes.volumes.pod_volumes": "exceeded=exceeds_limit handles missing_driver"},
    ".runtime.drain.jobs": {".commands.drain.procedure": "warnings=job_warnings"},
    ".runtime.reporting": {
        ".runtime.reporting.reporter": "Reporting Shown Views Wanted BUSY_VIEWS FIGURES LISTED_CLAIMS "
        "UNTOLD VIEWS"
    },
    ".runtime.settings": {".api.gates": "GATES parse_gates"},
}
_SUCCESSORS = {
    "KeysOf": ".allocator.Problem.keys",
    ".deprecated.builder": ".engine.Engine.decide",
    ".deprecated.fit": ".engine.Engine.decide",
    ".deprecated.nodes": ".nodes.Usage.placements",
}
NAMES = Names("sharing_affinity", _TABLE, _SUCCESSORS)
sys.meta_path.append(NAMES)


def restore(package: str) -> None:
    """Give a package its old names, and its classes their old members at first use. Call it last."""
    layer = package.removeprefix("sharing_affinity")
    for module in _TABLE:
        if module.startswith(layer) and f"sharing_affinity{module}" in sys.modules:
            NAMES.serve(f"sharing_affinity{module}")
    first_use.watch(layer.removeprefix("."))
