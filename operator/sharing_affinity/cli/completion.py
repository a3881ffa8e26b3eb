"""``sharing-affinity completion``: shell completion, as in ``kubectl completion``."""

import argparse
import os
import sys
lazy import io

lazy from argcomplete import autocomplete, shellcode

from sharing_affinity.process.command_errors import GOOD
lazy from sharing_affinity.cli import make_parser

_EPILOG = """\
examples:
  source <(sharing-affinity completion bash)    bash; likewise for zsh
  sharing-affinity completion fish | source     fish

kubectl completes 'kubectl sharing-affinity' by itself if the command
kubectl_complete-sharing_affinity is in $PATH.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "completion",
        help="print the code for completion in bash, zsh or fish",
        description="Print the code that completes commands, options and pods in a shell.",
        epilog=_EPILOG,
    )
    parser.add_argument("shell", choices=("bash", "zsh", "fish"), metavar="SHELL", help="bash, zsh or fish")


def run(args: argparse.Namespace) -> int:
    print(shellcode(["sharing-affinity"], shell=args.shell))
    return GOOD


def for_kubectl() -> None:
    """``kubectl_complete-sharing_affinity WORD...``: print completions of the last word.

    kubectl expects a completion and its description on each line, then ``:4`` for "no file names".
    """
    line = " ".join(["sharing-affinity", *sys.argv[1:]])
    os.environ.update(
        _ARGCOMPLETE="1",
        _ARGCOMPLETE_IFS="\n",
        _ARGCOMPLETE_DFS="\t",
        COMP_LINE=line,
        COMP_POINT=str(len(line)),
    )
    found = io.StringIO()
    autocomplete(
        make_parser()[0],
        always_complete_options=False,
        append_space=False,
        exit_method=lambda _: None,
        output_stream=found,
    )
    print(found.getvalue())
    print(":4")
