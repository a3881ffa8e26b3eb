"""What ``doctor`` and ``explain`` say about a cluster."""

import json

import jsonschema
from compatibility import schemas

from harness.control_plane.operator import command, eventually


def doctor(kubeconfig, *flags):
    """Findings by verdict and check. Texts of the same check are joined."""
    run = command(kubeconfig, "doctor", "-o", "json", *flags)
    assert run.stdout, run.stderr
    found = {"ok": {}, "unknown": {}, "wrong": {}}
    for finding in json.loads(run.stdout)["findings"]:
        texts = found[finding["verdict"]]
        texts[finding["check"]] = f"{texts.get(finding['check'], '')}{finding['found']}\n"
    assert run.returncode == bool(found["wrong"])
    return found


def doctor_once_fenced(kubeconfig):
    """The findings once the policies know the fenced classes, which may be after the first pod is bound."""
    return eventually("the policies", lambda: "policies" not in (now := doctor(kubeconfig))["wrong"] and now)


def explain(kubeconfig, namespace, pod, *flags):
    """Exit code, reason, and the causes of the pod and of nodes with devices."""
    run = command(kubeconfig, "explain", "pod", pod, "-n", namespace, "-o", "json", *flags)
    assert run.stdout, run.stderr
    content = json.loads(run.stdout)
    jsonschema.validate(content, schemas.closed("explain"))
    causes = {entry["cause"] for entry in (content["finding"], *content["nodes"]) if entry}
    return run.returncode, content["reason"], causes
