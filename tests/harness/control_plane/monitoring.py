"""The queries of dashboard and alerts, and the metrics that a process exposes."""

import base64
import json
import re
from collections.abc import Iterator
from typing import Any

import yaml
from prometheus_client.parser import text_string_to_metric_families

from e2e.cluster import Cluster
from harness.control_plane.operator import ROOT, eventually

FOLDER = ROOT / "manifests" / "monitoring"
#: Labels that Prometheus adds to the targets of the ServiceMonitor.
SCRAPED = {"instance", "job", "pod"}
OURS = r"\b(?:sharing_affinity|affinity_driver|process)_[a-z0-9_]+"
RECORDED = r"\bsharing_affinity:[a-z0-9_:]+"


def monitors() -> list[dict[str, Any]]:
    """The ServiceMonitor for all processes, and the one for the metrics that name namespaces."""
    return list(yaml.safe_load_all((FOLDER / "servicemonitor.yaml").read_text()))


def token_of(cluster: Cluster, monitor: dict[str, Any]) -> str:
    """Wait until Kubernetes has filled the Secret that a ServiceMonitor names, and return the token."""
    (endpoint,) = monitor["spec"]["endpoints"]
    secret = endpoint["authorization"]["credentials"]
    path = f"/api/v1/namespaces/{monitor['metadata']['namespace']}/secrets/{secret['name']}"
    encoded = eventually("the token", lambda: cluster.request("GET", path)["data"][secret["key"]])
    return base64.b64decode(encoded).decode()


def groups() -> list[dict[str, Any]]:
    """The rule groups, as Prometheus itself reads them."""
    found: list[dict[str, Any]] = yaml.safe_load((FOLDER / "rules.yaml").read_text())["spec"]["groups"]
    return found


def rules() -> Iterator[dict[str, Any]]:
    for group in groups():
        yield from group["rules"]


def panels() -> list[dict[str, Any]]:
    dashboard = json.loads((FOLDER / "dashboard.json").read_text())
    return [panel for panel in dashboard["panels"] if panel["type"] != "row"]


def unit(panel: dict[str, Any], target: str) -> str:
    """The unit that a target's series are shown with."""
    found: str = panel["fieldConfig"]["defaults"]["unit"]
    for override in panel["fieldConfig"]["overrides"]:
        if override["matcher"] == {"id": "byFrameRefID", "options": target}:
            found = next((p["value"] for p in override["properties"] if p["id"] == "unit"), found)
    return found


def queries() -> dict[str, str]:
    """Every query, by where it stands. Grafana's variable for an interval gets a value."""
    found = {f"rule {rule.get('alert') or rule['record']}": rule["expr"] for rule in rules()}
    for panel in panels():
        for target in panel["targets"]:
            expression = target["expr"].replace("$__rate_interval", "5m")
            found[f"panel {panel['title']} {target['refId']}"] = expression
    return found


def exposed(text: str) -> dict[str, set[str]]:
    """Sample names, and family names without samples, each with its labels."""
    found: dict[str, set[str]] = {}
    for family in text_string_to_metric_families(text):
        suffix = "_total" if family.type == "counter" else ""
        found.setdefault(family.name + suffix, set())
        for sample in family.samples:
            found.setdefault(sample.name, set()).update(sample.labels)
    return found


def labels_used(query: str) -> set[str]:
    """Labels a query groups, joins or selects by."""
    lists = re.findall(r"\b(?:by|on|without|ignoring|group_left|group_right)\s*\(([^)]*)\)", query)
    found = {label.strip() for text in lists for label in text.split(",") if label.strip()}
    return found | set(re.findall(r"[{,]\s*([a-z_]+)\s*(?:=|!=|=~|!~)\s*\"", query))
