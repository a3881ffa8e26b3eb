"""Compares what the policy, our prediction and kube-scheduler make of a pod's extended resources."""

import json
from collections import Counter

from harness.control_plane import extended as x
from harness.control_plane.extended import Resource, dry_run
from harness.control_plane.operator import eventually
from sharing_affinity.api import parse_class
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.sharing.extended_resources import implicit_name, template_named
from sharing_affinity.simulator.api_server.extended_resources import converted


def containers(spec):
    return [*spec.get("initContainers", ()), *spec["containers"]]


def predicted(body, *resources):
    spec = body["spec"]
    for resource in resources:
        spec = converted(Reader(spec, "spec", ("Pod", "", "")), parse_class(resource.stored()))
    return spec


def essence(spec):
    """What containers keep and get. The API server takes classes in any order, so entries have no names."""
    entries = {one["name"]: one["resourceClaimTemplateName"] for one in spec.get("resourceClaims", ())}
    return Counter(entries.values()), [
        (
            one["resources"].get("limits", {}),
            one["resources"].get("limits", {}) | one["resources"].get("requests", {}),
            sorted((entries[c["name"]], c.get("request")) for c in one["resources"].get("claims", ())),
        )
        for one in containers(spec)
    ]


def by_template(spec, resources):
    """Each request of a converted pod, with the containers that use it."""
    classes, found = {one.device_class: parse_class(one.stored()) for one in resources}, Counter()
    for entry in spec["resourceClaims"]:
        made = template_named("", entry["resourceClaimTemplateName"], classes)
        for request in made["spec"]["spec"]["devices"]["requests"]:
            use = {"name": entry["name"], "request": request["name"]}
            users = (one["name"] for one in containers(spec) if use in one["resources"].get("claims", ()))
            found[json.dumps(request["exactly"], sort_keys=True), frozenset(users)] += 1
    return found


def by_scheduler(site, name):
    status = eventually("a claim", lambda: site.get_pod(name)["status"]["extendedResourceClaimStatus"])
    found = Counter()
    for request in site.get_claim(status["resourceClaimName"])["spec"]["devices"]["requests"]:
        users = (
            one["containerName"] for one in status["requestMappings"] if one["requestName"] == request["name"]
        )
        found[json.dumps(request["exactly"], sort_keys=True), frozenset(users)] += 1
    return found


def compare(site, seeds, **class_spec):
    node = site.node("n1", allocatable={"pods": "1000"})
    site.publish(node, [f"eth{n}" for n in range(4)], slots=100_000, extractors=None, fenced=False)
    first, second = Resource(site, "first", **class_spec), Resource(site, "second")
    bodies = [
        x.random_pod(seed, [first.name, implicit_name(first.device_class), second.name]) for seed in seeds
    ]
    for body in bodies:
        control = {**body, "metadata": {**body["metadata"], "labels": x.KEEP}}
        site.cluster.request("POST", site.path("pod"), control)
    for body in bodies:
        name = body["metadata"]["name"]
        spec = dry_run(site.cluster, site.namespace, {**body, "metadata": {"name": "trial"}})["spec"]
        assert essence(spec) == essence(predicted(body, first, second)), name
        assert by_template(spec, (first, second)) == by_scheduler(site, name), name
