"""The Helm chart, made from the kustomize folders: `python -m tools.chart` writes it, `--check` compares.

There is one source, `crds/` and `manifests/`. A template is what kustomize renders, with the namespace and a
few values replaced by expressions. `values.yaml` is written by hand and holds the same values again, so that
the chart with its defaults renders what `kubectl apply -k manifests/overlays/default` applies; a test
compares the two with the real helm.

Names are fixed, since the product is installed once per cluster. The operator's Namespace is not part of the
chart: Helm needs it before it can install. That of the placeholders is, so that they go on uninstall. Custom
resource definitions are templates like all others, because Helm never upgrades those in a chart's folder
`crds`; they are kept on uninstall, because all slices would go with them.

`helm upgrade --reuse-values` renders new templates with the defaults of the old chart. So a template must
render the manifests' setting when a value is absent.

The pods that `sharing-affinity preflight` tries by default are written from the same source.
"""

import argparse
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from e2e.manifests import load_all

ROOT = Path(__file__).resolve().parent.parent
CHART = Path("charts/sharing-affinity")
PREFLIGHT = Path("operator/sharing_affinity/commands/preflight/default_install.yaml")
_HELM_ONLY = CHART / "templates/uninstall.yaml"
"""This template is written by hand, because the manifests need no hook."""
EVICTION = Path("manifests/components/lock-eviction/right.yaml")
MOVES = Path("manifests/components/moves/right.yaml")
NAMESPACE = "sharing-affinity-system"
#: Folder to the value that switches it off, if any.
COMPONENTS = {
    "crds": "",
    "manifests/operator": "",
    "manifests/policies": ".Values.policies.enabled",
    "manifests/webhook": ".Values.webhook.enabled",
    "manifests/monitoring": ".Values.monitoring.enabled",
    "manifests/components/autoscaling": "(.Values.autoscaling).enabled",
    "manifests/components/extended-resources": "(.Values.extendedResources).enabled",
    "manifests/components/pod-webhook": "(.Values.podWebhook).enabled",
}
#: Where pods may be told to run; absent from the manifests.
PLACEMENT = ("nodeSelector", "tolerations", "affinity")
_MOVES_PODS = 'include "sharing-affinity.movesPods" .'
OPENING = '{{ "{{" }}'
HEADER = "{{- /* Made by tools/chart.py from %s: change it there. */ -}}\n"

Json = dict[str, Any]
Kustomize = Callable[[Path], str]


class _Dumper(yaml.SafeDumper):
    """Texts of several lines stay readable."""


def _text(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style="|" if "\n" in value else None)


_Dumper.add_representer(str, _text)


@dataclass
class _Expressions:
    """Template expressions, each represented by a token while YAML is written."""

    known: list[str] = field(default_factory=list)

    def scalar(self, expression: str) -> str:
        return self._token(f"{{{{ {expression} }}}}")

    def tree(self, expression: str) -> str:
        """A list or mapping; ``INDENT`` in the expression becomes the indentation it needs."""
        return self._token(f"{{{{- {expression} | nindent INDENT }}}}")

    def optional(self, key: str, value: str) -> str:
        """A key that is there only when its value is not empty."""
        return self._token(
            f"{{{{- with {value} }}}}\n{key}:\n  {{{{- toYaml . | nindent INDENT }}}}\n{{{{- end }}}}"
        )

    def items_if(self, condition: str, items: list[Json]) -> str:
        """A key that stands for further items of the list before it."""
        return self._token(f"{{{{- if {condition} }}}}\n{yaml.safe_dump(items)}{{{{- end }}}}")

    def list_if(self, key: str, condition: str, items: list[Json]) -> str:
        """A key with a list if a condition holds, and otherwise null, as the API server stores no items."""
        full, empty = yaml.safe_dump({key: items}), yaml.safe_dump({key: None})
        return self._token(f"{{{{- if {condition} }}}}\n{full}{{{{- else }}}}\n{empty}{{{{- end }}}}")

    def _token(self, text: str) -> str:
        self.known.append(text)
        return f"@@{len(self.known) - 1}@@"

    def put_back(self, text: str) -> str:
        return "\n".join(line for row in text.split("\n") for line in self._row(row))

    def _row(self, row: str) -> Iterator[str]:
        found = re.search(r"""["']?@@(\d+)@@["']?(: null)?""", row)
        if found is None:
            yield row
            return
        expression = self.known[int(found[1])]
        indent = len(row) - len(row.lstrip(" "))
        expression = expression.replace("INDENT", str(indent + 2))
        if found[2]:
            for line in expression.split("\n"):
                yield " " * indent + line
        else:
            yield row[: found.start()] + expression + row[found.end() :]


def files(kustomize: Kustomize) -> dict[Path, str]:
    """The files of the chart that are made, by path below the chart. ``kustomize`` renders a folder."""
    made = {}
    for folder, enabled in COMPONENTS.items():
        documents = [one for one in load_all(kustomize(ROOT / folder)) if one]
        # The operator's folder contains the definitions as well.
        own = [one for one in documents if (one["kind"] == "CustomResourceDefinition") == (folder == "crds")]
        body = "---\n".join(_template(one) for one in own if one["metadata"]["name"] != NAMESPACE)
        if enabled:
            body = f"{{{{- if {enabled} }}}}\n{body}{{{{- end }}}}\n"
        made[Path("templates") / f"{Path(folder).name}.yaml"] = HEADER % folder + body
    return made


def _template(document: Json) -> str:
    expressions = _Expressions()
    metadata, enabled = document["metadata"], ""
    name = metadata["name"].rpartition("-")[2]
    if document["kind"] != "CustomResourceDefinition":
        _metadata(metadata, expressions)
    match document["kind"]:
        case "CustomResourceDefinition":
            metadata.setdefault("annotations", {})["helm.sh/resource-policy"] = "keep"
        case "Deployment":
            _deployment(document, name, expressions)
        case "ClusterRole" if name == "operator":
            rules = [patch["value"] for patch in yaml.safe_load((ROOT / EVICTION).read_text())]
            evicts = 'eq (include "sharing-affinity.lockPreemption" .) "evict"'
            document["rules"] = document.pop("rules")  # last, because further items follow
            document[expressions.items_if(evicts, rules)] = None
        case "ClusterRole" if name == "moves":
            (patch,) = yaml.safe_load((ROOT / MOVES).read_text())
            del document["rules"]
            document[expressions.list_if("rules", _MOVES_PODS, patch["value"])] = None
        case "NetworkPolicy":
            enabled = ".Values.networkPolicy.enabled"
            for api_server in document["spec"].get("egress", ())[1:]:  # the first rule is for DNS
                api_server["ports"] = expressions.tree('include "sharing-affinity.apiServerPorts" . | trim')
        case "ResourceQuota":
            priority = f".Values.{name}.priorityClassName"
            enabled = f'and {priority} (dig "enabled" true (.Values.resourceQuota | default dict))'
            (scope,) = document["spec"]["scopeSelector"]["matchExpressions"]
            scope["values"] = [expressions.scalar(f"quote {priority}")]
        case "PrometheusRule":
            for rule in (rule for group in document["spec"]["groups"] for rule in group["rules"]):
                if path := rule.get("annotations", {}).get("runbook_url"):
                    link = f'print (.Values.monitoring.docsUrl | default "") "{path}" | quote'
                    rule["annotations"]["runbook_url"] = expressions.scalar(link)
        case "ValidatingAdmissionPolicy":
            for variable in document["spec"].get("variables", ()):
                if variable["name"] == "exemptNamespaces":
                    text = "printf \"'%s'\" .Values.policies.exemptNamespaces | quote"
                    variable["expression"] = expressions.scalar(text)
                elif variable["name"] == "image":
                    image = f"(.Values.autoscaling.image | default `{variable['expression'][1:-1]}`)"
                    variable["expression"] = expressions.scalar(f"printf \"'%s'\" {image} | quote")
    text = yaml.dump(document, Dumper=_Dumper, sort_keys=False, width=10_000, allow_unicode=True)
    # Braces of Prometheus and Grafana are not Helm's.
    text = text.replace("{{", OPENING)
    text = expressions.put_back(text).replace(NAMESPACE, '{{ include "sharing-affinity.namespace" . }}')
    return f"{{{{- if {enabled} }}}}\n{text}{{{{- end }}}}\n" if enabled else text


def _merged(*layers: Json | str) -> str:
    """Build the expression that merges mappings of the manifests and values. Later layers win."""
    terms = (
        f"({layer} | default dict)" if isinstance(layer, str) else f"(fromJson `{json.dumps(layer)}`)"
        for layer in layers
        if layer
    )
    return f"mergeOverwrite (dict) {' '.join(terms)}"


def _metadata(metadata: Json, expressions: _Expressions, pod_values: str = "") -> None:
    """Add the user's labels and annotations. The manifests' own win, because selectors need them."""
    for key in ("labels", "annotations"):
        of_pods = pod_values and f"{pod_values}.pod{key.title()}"
        merged = _merged(f".Values.common{key.title()}", of_pods, metadata.pop(key, {}))
        metadata[expressions.optional(key, merged)] = None


def _deployment(document: Json, name: str, expressions: _Expressions) -> None:
    values = f".Values.{name}"
    spec, pod = document["spec"], document["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    spec["replicas"] = expressions.scalar(f"{values}.replicas")
    pod["priorityClassName"] = expressions.scalar(f"{values}.priorityClassName")
    container["image"] = expressions.scalar('include "sharing-affinity.image" . | quote')
    container["imagePullPolicy"] = expressions.scalar(".Values.image.pullPolicy")
    container["resources"] = expressions.tree(f"toYaml {values}.resources")
    container["args"] = expressions.tree(f'include "sharing-affinity.{name}Args" .')
    for key in PLACEMENT:
        pod[expressions.optional(key, f"{values}.{key}")] = None
    secrets = 'include "sharing-affinity.pullSecrets" . | fromYamlArray'
    pod[expressions.optional("imagePullSecrets", secrets)] = None
    _metadata(spec["template"]["metadata"], expressions, values)
    for owner, value in ((pod, "podSecurityContext"), (container, "securityContext")):
        merged = _merged(owner["securityContext"], f"{values}.{value}")
        owner["securityContext"] = expressions.tree(f"{merged} | toYaml")


def _default_install(kustomize: Kustomize) -> str:
    """Select the objects that `preflight` reads. They have no namespace, so that its flag applies."""
    documents = load_all(kustomize(ROOT / "manifests/overlays/default"))
    kept = [one for one in documents if one["kind"] in ("Deployment", "ResourceQuota", "NetworkPolicy")]
    for one in kept:
        del one["metadata"]["namespace"]
    header = "# Made by tools/chart.py from manifests/overlays/default: change it there.\n"
    return header + yaml.safe_dump_all(kept, default_flow_style=None, width=110)


def _generated(kustomize: Kustomize) -> dict[Path, str]:
    """Make all files, by path below the repository."""
    templates = {CHART / path: text for path, text in files(kustomize).items()}
    return {**templates, PREFLIGHT: _default_install(kustomize)}


def differences(kustomize: Kustomize) -> list[str]:
    """What is not as it would be made; empty when the chart is up to date."""
    wanted = _generated(kustomize)
    found = {path.relative_to(ROOT) for path in (ROOT / CHART / "templates").glob("*.yaml")}
    stale = [f"{path} is not made from anything" for path in sorted(found - {*wanted, _HELM_ONLY})]
    for path, text in wanted.items():
        target = ROOT / path
        if not target.exists() or target.read_text() != text:
            stale.append(f"{path} is out of date: python -m tools.chart")
    return stale


def with_kubectl(kubectl: str) -> Kustomize:
    """kustomize as kubectl has it built in."""

    def render(folder: Path) -> str:
        run = subprocess.run([kubectl, "kustomize", str(folder)], capture_output=True, text=True, check=False)
        if run.returncode:
            raise SystemExit(run.stderr.strip())
        return run.stdout

    return render


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.chart", description=__doc__)
    parser.add_argument("--check", action="store_true", help="change nothing; exit 1 when it is out of date")
    parser.add_argument("--kubectl", default=None, help="kubectl to use [the local cluster's]")
    args = parser.parse_args(argv)
    kustomize = with_kubectl(args.kubectl or _kubectl())
    if args.check:
        stale = differences(kustomize)
        print("\n".join(stale) or "the chart is up to date")
        return 1 if stale else 0
    for path, text in _generated(kustomize).items():
        target = ROOT / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)
    return 0


def _kubectl() -> str:
    from e2e import build, versions

    (folder,) = build.ensure(versions.kubernetes(versions.DEFAULT_MINOR))
    return str(folder / "kubectl")


if __name__ == "__main__":
    sys.exit(main())
