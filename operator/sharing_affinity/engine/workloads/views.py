"""Stores the parsed controllers and ResourceClaimTemplates."""

from collections.abc import Callable, Iterator, MutableMapping
from contextlib import suppress
from typing import override

from sharing_affinity.api import BadObject, Claim
from sharing_affinity.api.apps.controllers import Controller, Ref

type View = Controller | Claim


class LazyViews(MutableMapping[Ref, View]):
    """Maps objects to their views. A dump has thousands that no answer needs, so parsing can be deferred."""

    def __init__(self) -> None:
        self._parsed: dict[Ref, View] = {}
        self._deferred: dict[Ref, Callable[[], View]] = {}

    def defer(self, ref: Ref, parse: Callable[[], View]) -> None:
        """Add an object that ``parse`` reads when it is first needed. An invalid object counts as absent."""
        self._deferred[ref] = parse

    @override
    def __getitem__(self, ref: Ref) -> View:
        self._parse(ref)
        return self._parsed[ref]

    @override
    def __setitem__(self, ref: Ref, view: View) -> None:
        self._deferred.pop(ref, None)
        self._parsed[ref] = view

    @override
    def __delitem__(self, ref: Ref) -> None:
        self._parse(ref)
        del self._parsed[ref]

    @override
    def __iter__(self) -> Iterator[Ref]:
        return iter(self._all())

    @override
    def __len__(self) -> int:
        return len(self._all())

    def _all(self) -> dict[Ref, View]:
        for ref in list(self._deferred):
            self._parse(ref)
        return self._parsed

    def _parse(self, ref: Ref) -> None:
        if self._deferred and (parse := self._deferred.pop(ref, None)) is not None:
            with suppress(BadObject):
                self._parsed[ref] = parse()
