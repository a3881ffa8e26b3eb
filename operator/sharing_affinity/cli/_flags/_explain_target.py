"""Reads the words by which ``explain`` is told a pod or a workload, as kubectl spells them.

Standard library only.
"""

import os
from collections.abc import Sequence
from typing import Final, NamedTuple

from sharing_affinity.process.command_errors import CommandError, suggestion

POD_WORDS: Final = ("pod", "pods", "po")
_WORKLOADS: Final = {
    "Deployment": ("apps", "deploy"),
    "StatefulSet": ("apps", "sts"),
    "DaemonSet": ("apps", "ds"),
    "ReplicaSet": ("apps", "rs"),
    "ReplicationController": ("", "rc"),
    "Job": ("batch", "job"),
    "CronJob": ("batch", "cj"),
    "Node": ("", "no"),
}
"""The API group and the short name of each kind. A node is named like a workload, as the owner of pods."""
KIND_WORDS: Final = ("pod", *(kind.lower() for kind in _WORKLOADS))
_FILE_FLAGS: Final = ("-f", "--filename")
_BEFORE_ANY_WORD: Final = ("-k", "--kustomize", "-l", "--selector", "-n", "--namespace", "--as", "--as-group")


class Target(NamedTuple):
    """Without a ``name``, several pods are meant."""

    kind: str
    namespace: str
    name: str

    @property
    def is_workload(self) -> bool:
        """Whether one workload is named."""
        return self.kind != "Pod" and bool(self.name)


def workload_kind(word: str) -> str:
    """The kind that a word such as ``deploy``, ``Deployment`` or ``deployments.v1.apps`` names, or empty."""
    resource, _, suffix = word.lower().partition(".")
    for kind, (group, short) in _WORKLOADS.items():
        if resource in (kind.lower(), f"{kind.lower()}s", short) and suffix in ("", group, f"v1.{group}"):
            return kind
    return ""


def target_first(argv: Sequence[str]) -> list[str]:
    """Move the target to the front: ``-f FILE... pod NAME`` would take it for files."""
    words = list(argv)
    for at, word in enumerate(words):
        before = words[at - 1] if at else ""
        end = at + 1
        if word.partition("/")[0] in POD_WORDS and before not in _BEFORE_ANY_WORD:
            while word in POD_WORDS and end < len(words) and not words[end].startswith("-"):
                end += 1
        elif _starts_workload(words, at):
            end += "/" not in word
        else:
            continue
        return [*words[at:end], *words[:at], *words[end:]]
    return words


def _starts_workload(words: Sequence[str], at: int) -> bool:
    """Folders and namespaces are often called ``deploy`` or ``jobs``, so paths and values of flags win."""
    kind, slash, _ = words[at].partition("/")
    before, named = words[at - 1] if at else "", words[at] if slash else "".join(words[at + 1 : at + 2])
    if not workload_kind(kind) or not named or named.startswith("-"):
        return False
    if before.startswith("-") and before != "-" and "=" not in before:
        return False
    flag = next((word for word in reversed(words[:at]) if word.startswith("-") and word != "-"), "")
    if flag not in _FILE_FLAGS:
        return True
    following = named.partition("/")[0]
    if not slash and _is_path(kind) and (following in POD_WORDS or workload_kind(following)):
        return False
    return not _is_path(named)


def _is_path(word: str) -> bool:
    exists = os.path.exists(word)  # noqa: PTH110 - pathlib is slow to import
    return exists or word.endswith((".yaml", ".yml", ".json"))


def of_other_kind(words: Sequence[str]) -> Target | None:
    """Read ``rollout/web`` or ``rollout web`` as a controller of another project."""
    parts = "/".join(words).split("/")
    if len(parts) != 2 or not all(parts) or parts[0] in POD_WORDS or workload_kind(parts[0]):
        return None
    return Target(parts[0], "", parts[1])


def parse(words: Sequence[str]) -> Target:
    """Raises `CommandError`. A single word without a slash is a kind, or else the name of a pod."""
    first, slash, name = words[0].partition("/") if words else ("", "", "")
    if kind := workload_kind(first):
        if not (slash or words[1:]):
            return Target(kind, "", "")
        names = [name, *words[1:]] if slash else words[1:]
        if len(names) > 1 or not names[0].rpartition("/")[2]:
            raise CommandError(f'can only explain "{kind.lower()} NAME", not "{" ".join(words)}"')
        name = names[0]
    else:
        kind, names = "Pod", words[1:] if words and words[0] in POD_WORDS else words
        if len(names) > 1:
            hint = "" if first in POD_WORDS else suggestion(first, list(KIND_WORDS))
            hint = hint or ("" if first in POD_WORDS else f"; the kinds are {', '.join(KIND_WORDS)}")
            raise CommandError(f'can only explain "pod NAME", not "{" ".join(words)}"{hint}')
        word = names[0] if names else ""
        first, slash, name = word.partition("/")
        name = name if slash and first in POD_WORDS else word
    namespace, _, name = name.rpartition("/")
    return Target(kind, namespace, name)
