"""Reads a list of extractors as ``extractors plan -f`` does."""

from sharing_affinity.api import Extractor
from sharing_affinity.commands.extractors import extractors_file
from sharing_affinity.simulator.files import documents
from sharing_affinity.simulator.files.sources import Source


def parse_list(text: str) -> tuple[Extractor, ...]:
    """Return the extractors in a text, whose file is called ``f`` in messages."""
    return extractors_file.parse(documents.parse([Source("f", text)]), "f")
