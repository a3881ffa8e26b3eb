"""Parses SharingAffinityDrivers from files, for the commands that predict their effect on a cluster."""

from collections.abc import Sequence

from sharing_affinity.api import AffinityDriver, names, parse_affinity_driver
from sharing_affinity.commands.lint.slices import lint
from sharing_affinity.process.command_errors import CommandError
from sharing_affinity.simulator.files.documents import Document, InputError


def accepted(documents: Sequence[Document], files: str) -> dict[str, AffinityDriver]:
    """Return the SharingAffinityDrivers by name.

    Raises `CommandError` if there is none, or one is invalid.
    """
    found = [document for document in documents if document.raw["kind"] == names.DRIVER_KIND]
    if not found:
        raise CommandError(f"{files}: no {names.DRIVER_KIND} in it")
    if findings := lint([*found, *(one for one in documents if one.raw["kind"] == names.NODE_GROUP_KIND)]):
        raise InputError(map(str, findings))
    return {driver.meta.name: driver for driver in (parse_affinity_driver(d.raw) for d in found)}
