"""Turns the flags of a command into the options of the engine. Standard library only at the top."""

import argparse
from typing import Any
lazy from dataclasses import replace

lazy from sharing_affinity.api.gates import parse_gates
lazy from sharing_affinity.cli._flags import _preemption
lazy from sharing_affinity.cli._flags._arguments import scoring_options
lazy from sharing_affinity.engine import Options
lazy from sharing_affinity.simulator.files.documents import InputError


def options_of(args: argparse.Namespace, learnt: Any = None) -> Any:
    """The engine's options: the flags, over those ``learnt`` from an operator. Offline, nothing waits."""
    ranked = vars(args).get("output") == "wide"
    return replace(learnt or Options(fence_settle=0.0), **given_options(args), ranked=ranked)


def given_options(args: argparse.Namespace) -> dict[str, Any]:
    """The options that flags set."""
    try:
        given: dict[str, Any] = parse_gates(args.feature_gates)
    except ValueError as error:
        raise InputError([str(error)]) from None
    if args.scheduler_names is not None:
        given["scheduler_names"] = frozenset(filter(None, args.scheduler_names.split(",")))
    if args.extractor_errors is not None:
        given["withhold_failing"] = args.extractor_errors == "withhold"
    if args.rule_fences:
        given["rule_fences"] = True
    if version := vars(args).get("kubernetes_version"):
        given["kubernetes_version"] = version
    return given | scoring_options(args) | _preemption.options(args)
