"""The objects of a history's workloads."""

from harness.builders import apps
from harness.real_controllers.steps import BY_DEVICE

HISTORY = "example.com/history"
STARTS, ENDS = "example.com/starts", "example.com/ends"
EXITS = "example.com/exits"
"""The exit code of a pod that is deleted, and the seconds by which its end is dated back."""
WARMS = "example.com/warms"
"""Further seconds that a workload takes to start on a node: it pulls its image, and then fills a cache."""
INITS = "example.com/inits"
"""Seconds for which the init container of a pod still runs, after a start that is dated back."""
GPU = "gpu"
SIZE = {"Deployment": "replicas", "StatefulSet": "replicas", "Job": "parallelism"}
"""The field that scales each kind."""


def workload(name, app, namespace, image, claim_template):
    claims = {"nic": claim_template} | ({GPU: GPU} if app.gpu else {})
    pod = {
        "terminationGracePeriodSeconds": app.grace,
        "priorityClassName": f"p{app.priority}",
        "nodeSelector": {HISTORY: namespace},
        "containers": [
            {
                "name": "main",
                "image": image,
                "resources": {"requests": {"cpu": app.cpu}},
                "readinessProbe": {"tcpSocket": {"port": 8000}},
            }
        ],
        "resourceClaims": [{"name": key, "resourceClaimTemplateName": one} for key, one in claims.items()],
        **app.pod,
    }
    made = apps.workload(app.kind, name, claim_template, pod, **app.spec)
    made["spec"]["template"]["metadata"]["annotations"] = {STARTS: str(app.starts), ENDS: str(app.ends)}
    made["spec"]["template"]["metadata"]["annotations"] |= app.annotations
    if app.by_device:
        made["spec"]["template"]["metadata"]["annotations"][BY_DEVICE] = "true"
    if app.kind in SIZE:
        made["spec"][SIZE[app.kind]] = app.replicas
    if app.kind == "Job":
        made["spec"] |= {"completions": 1000, "backoffLimit": 1000}
    return made


def claim_spec(site, subnet, part):
    spec = site.claim_spec(subnet)
    if part:
        expression = f'device.attributes["{site.driver}"].part == "{part}"'
        spec["devices"]["requests"][0]["exactly"]["selectors"] = [{"cel": {"expression": expression}}]
    return spec


def budget(name, unavailable):
    spec = {"maxUnavailable": unavailable, "selector": {"matchLabels": {"app": name}}}
    return {"metadata": {"name": name}, "spec": spec}
