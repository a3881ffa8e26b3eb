"""The warnings of ``lint``: likely mistakes in objects that may be valid. They leave the exit code alone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from sharing_affinity.checks.lint import guards, keys
from sharing_affinity.checks.lint.slices import LintFinding
from sharing_affinity.manifests import (
    driver_names,
    fields,
    first_mistakes,
    mismatches,
    quoting,
    typos,
    validation,
)
from sharing_affinity.manifests.documents import Document
from sharing_affinity.manifests.notes import Notes


def warnings(documents: Sequence[Document], findings: Sequence[LintFinding]) -> Iterator[str]:
    """Yield the warnings, without those that repeat one of the ``findings``."""
    yield from driver_names.misnamed(documents)
    notes, reported = Notes(), {(finding.where, finding.path) for finding in findings}
    for document in documents:
        found = list(typos.find(document.raw))
        if not any(f"unknown field {path};" in finding.message for path, _ in found for finding in findings):
            for path, problem in found:
                notes.add(document, path, problem)
    manifests = [one for one in documents if not one.is_dumped]
    for document in (one for one in documents if one.is_dumped):
        for doubt in validation.judge(document, fields.version()).doubts:
            notes.add(document, doubt.path, doubt.text)
    for mismatch in (*mismatches.find(manifests, documents), *quoting.unmatched_values(documents)):
        notes.add(*mismatch)
    for mistake in first_mistakes.find(documents):
        if (mistake.document.locate(mistake.path), mistake.path) not in reported:
            notes.add(mistake.document, mistake.path, mistake.problem)
    for document, path, problem in keys.mistakes(documents):
        notes.add(document, path, problem)
    yield from notes.lines()
    yield from guards.suggestions(documents)
