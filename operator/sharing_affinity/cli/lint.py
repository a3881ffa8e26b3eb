"""``sharing-affinity lint``: find problems of slices before they are in a cluster.

Checks SharingAffinitySlices and SharingAffinityDrivers against their schema, compiles every extractor, adds
up the estimated costs, and validates pools by all slices in the files. ResourceSlices are optional. Without
them, the number of slices and the taints of a pool are not checked. SharingAffinityNodeGroups are checked
against their schema. Pods, workloads, claims, templates and DeviceClasses are checked as by the API server.
"""

import argparse
import sys
from collections.abc import Iterable, Sequence
lazy import json
lazy from dataclasses import asdict

from sharing_affinity.process.command_errors import FINDINGS, GOOD, CommandError
from sharing_affinity.process.terminal import safe_message
lazy from sharing_affinity.api import names
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.commands.lint import warnings
lazy from sharing_affinity.commands.lint.invalid_names import invalid_names
lazy from sharing_affinity.commands.lint.native import native_findings
lazy from sharing_affinity.commands.lint.slices import KINDS, lint, refusals, verdicts_of
lazy from sharing_affinity.simulator.api_server import validation
lazy from sharing_affinity.simulator.files import kinds
lazy from sharing_affinity.simulator.files.documents import read, warn
lazy from sharing_affinity.simulator.files.request_keys import EXTRACTOR_KINDS

_EPILOG = """\
examples:
  sharing-affinity lint -f slices.yaml
  kubectl get sas,resourceslices -o yaml | sharing-affinity lint -f -
  sharing-affinity lint --target native -f slices.yaml claims.yaml

Exit code: 0 if nothing is wrong, 1 if something is, 2 if nothing was checked.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "lint",
        help="while you write files: check them without a cluster",
        description="Check SharingAffinitySlices and SharingAffinityDrivers: schema, CEL expressions, their "
        "cost, and the rules of pools. ResourceSlices are optional. With them, also the pool's size and its "
        "taints are checked. SharingAffinityNodeGroups are checked against their schema. Pods, workloads, "
        "claims, their templates and DeviceClasses are checked for unknown fields, wrong types, and "
        "invalid values that affect which devices a pod gets. Names that the API server refuses are "
        "errors too.",
        epilog=_EPILOG,
    )
    _arguments.add_manifests(parser, "objects to check")
    _arguments.add_kubernetes_version(parser, with_cluster=False)
    parser.add_argument(
        "--target",
        choices=("operator", "native"),
        default="operator",
        help="native: report also what the native sharing affinity of Kubernetes refuses, in "
        "extractors, claims and claim templates (default: %(default)s)",
    )
    parser.add_argument(
        "-o",
        "--output",
        choices=("text", "json"),
        default="text",
        metavar="FORM",
        help="text, json (default: text)",
    )
    _arguments.add_strict(parser)
    _arguments.add_rule_fences(_arguments.operator_group(parser))


def arrange(argv: Sequence[str]) -> list[str]:
    return _arguments.files_first(argv)


def run(args: argparse.Namespace) -> int:
    _arguments.require_files(args)
    # A wrong apiVersion of our own kinds is a finding.
    ours = (*EXTRACTOR_KINDS, names.NODE_GROUP_KIND)
    doubts = []

    def doubt(lines: Iterable[str]) -> None:
        doubts.extend(found := list(map(warnings.of_spelling, lines)))
        warn(map(str, found))

    documents = kinds.of_interest(
        read(args.filename, args.recursive, doubt), ours, validation.is_checked, doubt
    )
    count = sum(
        document.raw["kind"] in KINDS or validation.is_checked(document.raw) for document in documents
    )
    if not count:
        raise CommandError(
            "nothing to check: the files have no slices, SharingAffinityDrivers, node groups, pods or claims"
        )
    native = args.target == "native"
    findings = lint(documents, rule_fences=args.rule_fences, version=args.kubernetes_version, native=native)
    verdicts = verdicts_of(documents, args.kubernetes_version)
    findings += refusals(verdicts)
    findings += list(invalid_names(documents, args.kubernetes_version, findings))
    if native:
        findings += native_findings(documents)
    problems, found = warnings.check(documents, verdicts, findings)
    warn(map(str, found))
    findings += problems
    doubts += found
    code = FINDINGS if findings or (args.strict and any(one.fails(strict=True) for one in doubts)) else GOOD
    if args.output == "json":
        content = {"findings": [asdict(finding) for finding in findings]}
        content["warnings"] = [one.as_json() for one in doubts]
        print(json.dumps(content, indent=2, ensure_ascii=False))
        return code
    for finding in findings:
        print(safe_message(str(finding)))
    sys.stdout.flush()
    also = f", but {len(doubts)} warning(s)" if doubts and not findings else ""
    print(f"{count} object(s) checked, {len(findings) or 'no'} problem(s) found{also}", file=sys.stderr)
    return code
