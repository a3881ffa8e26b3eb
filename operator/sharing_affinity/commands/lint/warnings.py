"""Finds the warnings of ``lint``: likely mistakes in objects that may be valid."""

from collections.abc import Sequence

from sharing_affinity.checks.findings import WARNING, CheckResult
from sharing_affinity.commands.lint import guards
from sharing_affinity.commands.lint.slices import LintFinding, Verdicts
from sharing_affinity.simulator import findings
from sharing_affinity.simulator.api_server import quoting, typos
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.files.notes import Notes


def check(
    documents: Sequence[Document], verdicts: Verdicts, refusals: Sequence[LintFinding]
) -> tuple[list[LintFinding], list[CheckResult]]:
    """Run the catalog of checks on the documents, and return further errors and the warnings.

    Findings that repeat one of the ``refusals`` are left out.
    """
    problems, reported = [], {(one.where, one.path) for one in refusals}
    warnings = [of_spelling(line) for line in _spelling(documents, verdicts, refusals)]
    for one in findings.of_documents(documents):
        if (one.where, one.path) in reported:
            continue
        if one.code == "IneffectiveBound" and one.subject:  # programs rely on this exit code
            message = one.sentence.partition(f"{one.path}: ")[2]
            problems.append(
                LintFinding(
                    one.where, one.subject.kind, one.subject.name, one.path, "pool", message, one.code
                )
            )
        else:
            warnings.append(one)
    return problems, warnings


def of_spelling(line: str) -> CheckResult:
    """Wrap a warning about the text of a manifest, such as a typo, in a `CheckResult`."""
    return CheckResult("manifest", WARNING, line)


def _spelling(
    documents: Sequence[Document], verdicts: Verdicts, refusals: Sequence[LintFinding]
) -> list[str]:
    notes = Notes()
    for document in documents:
        found = list(typos.find(document.raw))
        if not any(f"unknown field {path};" in one.message for path, _ in found for one in refusals):
            for path, problem in found:
                notes.add(document, path, problem)
    for document, verdict in verdicts:
        for doubt in verdict.doubts:
            notes.add(document, doubt.path, doubt.text)
    for mismatch in quoting.unmatched_values(documents):
        notes.add(*mismatch)
    return [*notes.lines(), *guards.suggestions(documents)]
