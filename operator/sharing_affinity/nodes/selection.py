"""Which pods a constraint is about, and an index that finds the constraints about a pod."""

from collections.abc import Hashable, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.core.affinity import PodAffinityTerm
from sharing_affinity.api.parsing.selectors import LabelSelector, Requirement

NAME_LABEL: Final = "kubernetes.io/metadata.name"
OWNER: Final = "/owner"
"""Stands for `Pod.owner` among the names of labels. No label can have this name."""
type NamespaceLabels = Mapping[str, Mapping[str, str]]


class Namespaces(NamedTuple):
    """The namespaces with one of ``names``, and those that ``selector`` matches."""

    names: tuple[str, ...]
    selector: LabelSelector | None = None

    def include(self, name: str, known: NamespaceLabels) -> bool:
        if name in self.names:
            return True
        return self.selector is not None and self.selector.matches(known.get(name) or {NAME_LABEL: name})


class Selection(NamedTuple):
    """The pods that meet all of these conditions. ``ending``: pods that are being deleted count too."""

    namespaces: tuple[Namespaces, ...]
    requirements: tuple[Requirement, ...]
    owner: str = ""
    ending: bool = True

    def includes(self, pod: Pod, known: NamespaceLabels) -> bool:
        return (
            self.owner in ("", pod.owner)
            and (self.ending or not pod.meta.deleting)
            and all(requirement.matches(pod.labels) for requirement in self.requirements)
            and all(namespaces.include(pod.meta.namespace, known) for namespaces in self.namespaces)
        )

    @property
    def anchor(self) -> tuple[str, frozenset[str]] | None:
        """A label that all selected pods have, with its possible values."""
        if self.owner:
            return OWNER, frozenset((self.owner,))
        return next(((r.key, frozenset(r.values)) for r in self.requirements if r.operator == "In"), None)

    @property
    def namespace_labels(self) -> set[str]:
        """The names of the namespace labels that matter, beside the label with the name."""
        return {r.key for n in self.namespaces if n.selector for r in n.selector.requirements} - {NAME_LABEL}


NOBODY: Final = Selection((Namespaces(()),), ())


def selected_by(terms: Iterable[PodAffinityTerm], namespace: str) -> Selection:
    """The pods that match all these terms of a pod in ``namespace``."""
    namespaces: list[Namespaces] = []
    requirements: list[Requirement] = []
    for term in terms:
        if term.selector is None:
            return NOBODY
        selector = LabelSelector(()) if term.all_namespaces else term.namespace_selector
        namespaces.append(Namespaces(term.namespaces or (() if selector else (namespace,)), selector))
        requirements += term.selector.requirements
    return Selection(tuple(namespaces), tuple(requirements))


class SelectionIndex[T: Hashable]:
    """Items with a selection each, by namespace and label. Empty texts in a key stand for any."""

    def __init__(self) -> None:
        self._items: dict[tuple[str, str, str], dict[T, None]] = {}

    def add(self, selection: Selection, item: T) -> None:
        for key in _keys(selection):
            self._items.setdefault(key, {})[item] = None

    def remove(self, selection: Selection, item: T) -> None:
        for key in _keys(selection):
            del self._items[key][item]
            if not self._items[key]:
                del self._items[key]

    def near(self, pod: Pod) -> Iterator[T]:
        """Yield each item once whose selection may include a pod."""
        if self._items:
            for name, value in (*pod.labels.items(), (OWNER, pod.owner), ("", "")):
                yield from self._items.get((pod.meta.namespace, name, value), ())
                yield from self._items.get(("", name, value), ())


def _keys(selection: Selection) -> list[tuple[str, str, str]]:
    names, selector = selection.namespaces[0]
    label, values = selection.anchor or ("", frozenset(("",)))
    return [(names[0] if len(names) == 1 and selector is None else "", label, value) for value in values]
