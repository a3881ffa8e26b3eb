"""Finds and merges kubeconfig files as kubectl does: the first file that defines something wins.

The merger of the official package takes the current context from the last file, which selects the wrong
cluster. It also fails on empty files, and looks for a user's certificates beside the file of the cluster.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/client-go/tools/clientcmd/loader.go
"""

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

from sharing_affinity.kubeconfig import schema
from sharing_affinity.kubeconfig.credentials import KubeconfigError

type Entry = Mapping[str, Any]

_PATHS: Final = frozenset({"certificate-authority", "client-certificate", "client-key", "tokenFile"})


@dataclass(frozen=True, slots=True)
class Context:
    """The entries of one context, with absolute paths and without empty fields. ``source`` names the files
    in messages."""

    source: str
    cluster: Entry
    user: Entry
    namespace: str


class _Yaml(yaml.SafeLoader):
    """Reads dates as strings, like kubectl."""


_Yaml.add_constructor("tag:yaml.org,2002:timestamp", lambda _, node: node.value)


def locate(kubeconfig: str | None) -> list[Path]:
    """Return the files to read, in the order of their precedence."""
    if kubeconfig:
        return [Path(kubeconfig).expanduser()]
    listed = os.environ.get("KUBECONFIG", "")
    if listed:
        found = [path for name in listed.split(os.pathsep) if name and (path := Path(name)).exists()]
        if not found:
            raise KubeconfigError(f"no such file in $KUBECONFIG: {listed}")
        return found
    usual = Path(os.path.expanduser("~/.kube/config"))  # noqa: PTH111 - Path.home() needs a home
    return [usual] if usual.exists() else []


def select(paths: Sequence[Path], context: str | None) -> Context:
    """Read a context, by default the current one. Raises `KubeconfigError` and `OSError`."""
    source = ", ".join(map(str, paths))
    contents = {path: _read(path) for path in paths}

    def entry(kind: str, name: str) -> Entry:
        for path, content in contents.items():
            named = [item for item in content.get(f"{kind}s", ()) if item.get("name", "") == name]
            if len(named) > 1:
                raise KubeconfigError(f'{path} has more than one {kind} "{name}"')
            if named:
                return _anchored(named[0].get(kind, {}), path.absolute().parent)
        raise KubeconfigError(f'{source} has no {kind} "{name}"')

    current = (content["current-context"] for content in contents.values() if "current-context" in content)
    if not (chosen := context or next(current, None)):
        raise KubeconfigError(f"{source} has no current context; set --context")
    where = entry("context", chosen)
    cluster = entry("cluster", where.get("cluster", ""))
    if "server" not in cluster:
        raise KubeconfigError(f'cluster "{where.get("cluster")}" in {source} has no server')
    user = entry("user", where["user"]) if "user" in where else {}
    return Context(source, cluster, user, where.get("namespace", "default"))


def _read(path: Path) -> Entry:
    try:
        content: Entry = schema.checked(parse(path.read_bytes()), schema.KUBECONFIG)
    except ValueError as error:
        raise KubeconfigError(f"{path} is not a valid kubeconfig: {error}") from None
    return content


def parse(data: bytes) -> Any:
    """Decode JSON or the first document of YAML. Raises `ValueError`."""
    try:
        return json.loads(data)  # JSON may be indented with tabs, YAML may not
    except ValueError:
        pass
    try:
        return next(yaml.load_all(data, _Yaml), None)
    except yaml.YAMLError as error:
        # The text of the error quotes the line, which can hold a token.
        mark = getattr(error, "problem_mark", None)
        raise ValueError(f"invalid YAML in line {mark.line + 1}" if mark else "not UTF-8 text") from None


def _anchored(entry: Entry, folder: Path) -> Entry:
    """Make paths absolute. A command without a slash stays as it is, to be searched in ``$PATH``."""
    result = {name: str(folder / value) if name in _PATHS else value for name, value in entry.items()}
    if "/" in (command := entry.get("exec", {}).get("command", "")) or os.sep in command:
        result["exec"] = {**entry["exec"], "command": str(folder / command)}
    return result
