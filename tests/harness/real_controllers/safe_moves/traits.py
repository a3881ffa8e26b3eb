"""Draws the labels of nodes, and what a workload asks of its pods' places and volumes."""

from dataclasses import replace

ZONE, HOST, FAST = "topology.kubernetes.io/zone", "kubernetes.io/hostname", "example.com/fast"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def node_labels(pick, names):
    """Each of two or three zones gets nodes in turn."""
    zones = pick.choice(("ab", "abc"))
    return {
        name: {ZONE: zones[number % len(zones)], FAST: pick.choice(("true", "false"))}
        for number, name in enumerate(names)
    }


def with_traits(pick, name, app):
    own = {"labelSelector": {"matchLabels": {"app": name}}}
    fast = {"matchExpressions": [{"key": FAST, "operator": "In", "values": ["true"]}]}
    apart = {"weight": 50, "podAffinityTerm": {**own, "topologyKey": HOST}}

    def spread(when):
        return {
            "topologySpreadConstraints": [
                {**own, "topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": when}
            ]
        }

    placement = pick.choice(
        (
            {},
            {},
            spread("DoNotSchedule"),
            spread("ScheduleAnyway"),
            {"affinity": {"nodeAffinity": {_PREFERRED: [{"weight": 50, "preference": fast}]}}},
            {"affinity": {"podAntiAffinity": {_PREFERRED: [apart]}}},
        )
    )
    volume, annotations = pick.choice(
        (
            *[(None, {})] * 4,
            ({"emptyDir": {}}, {}),
            ({"emptyDir": {}}, {SAFE_TO_EVICT: "true"}),
            ({"emptyDir": {"medium": "Memory"}}, {}),
            ({"hostPath": {"path": "/srv/data"}}, {}),
        )
    )
    volumes = {"volumes": [{"name": "data", **volume}]} if volume else {}
    spec = app.spec
    if app.kind == "Deployment":
        spec = {
            "strategy": {
                "rollingUpdate": {"maxSurge": pick.choice((0, 1, 1, 2, "100%")), "maxUnavailable": 1}
            }
        }
    return replace(app, pod=placement | volumes, annotations=annotations, spec=spec)
