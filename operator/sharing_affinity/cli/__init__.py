"""The ``sharing-affinity`` command.

Every module of this package without a leading underscore is a subcommand. It has

* ``add_parser(subparsers)``, which adds its argparse parser;
* ``run(args) -> int``, which does the work and returns the exit code;
* optionally ``arrange(argv) -> argv``, which sorts arguments so that argparse understands them.

The name of the command is that of the module, with ``-`` for ``_``. All modules are imported for ``--help``
and shell completion. So their imports are ``lazy``, except those of the standard library.
Each command also needs a place in ``_flags/_help.py``.

Exit codes: 0 good, 1 findings or not placed, 2 bad input, 3 no access to the cluster.
"""

import argparse
import errno
import importlib
import io
import os
import pkgutil
import sys
from collections.abc import Collection, Iterator, Sequence
from contextlib import nullcontext
from typing import Any, NoReturn, Protocol, cast, override

lazy from argcomplete import autocomplete

from sharing_affinity import __version__
from sharing_affinity.cli._flags import _help
from sharing_affinity.process._boolean_flags import BooleanParser
from sharing_affinity.process.command_errors import BAD_INPUT, GOOD, CommandError, suggestion
from sharing_affinity.process.terminal import escaped_output
lazy from sharing_affinity.cli._garbage import few_collections

_EPILOG = """\
examples:
  sharing-affinity explain pod web-0     why the pod is pending
  sharing-affinity locks                 which devices are locked, and by whom
  sharing-affinity capacity              free capacity, and missing nodes
  sharing-affinity help completion       how to set up shell completion
"""
_GLOBAL_FLAGS = ("--kubeconfig", "--context", "--as", "--as-group", "--as-uid", "--namespace", "-n")
"""The global flags of kubectl that commands have. Each has a value."""
_WITHOUT_CLUSTER = ("completion", "eval", "help", "lint", "version")
_OUT_OF_MEMORY = -1
_REPORTS = ("capacity", "explain", "locks")


class Subcommand(Protocol):
    """The interface of a subcommand's module."""

    def add_parser(self, subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None: ...

    def run(self, args: argparse.Namespace) -> int: ...


class Parser(BooleanParser):
    """The parser of a command. It suggests the nearest choice for a misspelt one."""

    @override
    def format_help(self, formatter: argparse.HelpFormatter | None = None) -> str:
        return _help.of_command(self)

    @override
    def _check_value(self, action: argparse.Action, value: Any) -> None:
        if action.choices is not None and value not in action.choices:
            choices = list(map(str, action.choices))
            what = "command" if action.nargs == argparse.PARSER else "value"
            hint = _help.instead_of(value) if action.dest == "command" else ""
            hint = hint or suggestion(str(value), choices) or f"; use one of {', '.join(choices)}"
            raise argparse.ArgumentError(
                None if what == "command" else action, f'unknown {what} "{value}"{hint}'
            )

    def reject_unknown(self, words: Sequence[str]) -> NoReturn:
        """Exit with an error about unknown arguments, and suggest a flag that is like the first one."""
        hint = suggestion(words[0].partition("=")[0], list(self._option_string_actions))
        self.error(f"unknown argument {' '.join(words)}{hint}")

    @override
    def error(self, message: str) -> NoReturn:
        self.exit(BAD_INPUT, f"{self.prog}: {message}\nFor help run '{self.prog} --help'.\n")


class _Program(Parser):
    """The parser of the whole command line. The modules of the commands get it as their ``subparsers``."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.summaries: dict[str, str] = {}
        self._commands = self.add_subparsers(
            dest="command", metavar="COMMAND", required=True, parser_class=Parser
        )

    def add_parser(self, name: str, **options: Any) -> argparse.ArgumentParser:
        self.summaries[name] = options["help"]
        return self._commands.add_parser(name, **options)

    def command(self, name: str) -> Parser:
        return self._commands.choices[name]

    @override
    def format_help(self, formatter: argparse.HelpFormatter | None = None) -> str:
        return _help.overview(self, self.summaries)


class _Version(argparse.Action):
    @override
    def __call__(self, parser: argparse.ArgumentParser, *_: object) -> NoReturn:
        print(f"sharing-affinity {__version__}")
        parser.exit()


def subcommands() -> Iterator[tuple[str, Subcommand]]:
    """All subcommands, by name."""
    for info in sorted(pkgutil.iter_modules(__path__), key=lambda found: found.name):
        if not info.name.startswith("_"):
            module = importlib.import_module(f"{__name__}.{info.name}")
            yield info.name.replace("_", "-"), cast(Subcommand, module)


def make_parser() -> tuple[_Program, dict[str, Subcommand]]:
    """The parser of the whole command line, and the subcommands it knows."""
    plugin = os.path.basename(sys.argv[0]).startswith("kubectl")  # noqa: PTH119 - pathlib is slow to import
    parser = _Program(
        prog="kubectl sharing-affinity" if plugin else "sharing-affinity",
        description="Sharing affinity for Dynamic Resource Allocation (KEP-5981).",
        epilog=_EPILOG,
    )
    parser.add_argument("--version", action=_Version, nargs=0, help="show the version and exit")
    known: dict[str, Subcommand] = {}
    for name, module in subcommands():
        module.add_parser(cast(Any, parser))
        known[name] = module
    return parser, known


def _reads_once(args: argparse.Namespace) -> bool:
    """Check whether a command only reads files or a cluster, answers, and ends."""
    given = vars(args)
    is_report = args.command in _REPORTS or (args.command == "rebalance" and given["dry_run"])
    return bool(given.get("filename") or (is_report and not given.get("watch")))


def _command_first(argv: Sequence[str], commands: Collection[str]) -> list[str]:
    """Move the flags before the command behind its words. As in kubectl, a command ignores the global flags
    that it has no use for."""
    flags: list[str] = []
    own: list[str] = []
    words = list(argv)
    while words and words[0] not in commands:
        is_global = words[0].partition("=")[0] in _GLOBAL_FLAGS or words[0].startswith("-n")
        size = 2 if words[0] in _GLOBAL_FLAGS else 1
        flags, own, words = flags + words[:size], own + ([] if is_global else words[:size]), words[size:]
    if not words or (own and own[0] in ("-h", "--help", "--version")) or (own and own[0][:1] != "-"):
        return own + words
    end = next((i for i, word in enumerate(words) if word.startswith("-") and word != "-"), len(words))
    return [*words[:end], *(own if words[0] in _WITHOUT_CLUSTER else flags), *words[end:]]


def _is_closed_pipe(error: OSError) -> bool:
    on_windows = sys.platform == "win32" and error.errno == errno.EINVAL and error.filename is None
    return on_windows or isinstance(error, BrokenPipeError)


def main(argv: Sequence[str] | None = None) -> int:
    """Run one subcommand and return its exit code (0 good, 1 findings, 2 bad input, 3 no access)."""
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.encoding.lower() != "utf-8":
        # As kubectl does. On Windows, a pipe has a code page that lacks most characters.
        sys.stdout.reconfigure(encoding="utf-8", errors=sys.stdout.errors)
    with escaped_output():
        return _run(argv)


def _run(argv: Sequence[str] | None) -> int:
    parser, known = make_parser()
    if "_ARGCOMPLETE" in os.environ:
        autocomplete(parser, always_complete_options=False)
    words = _command_first(sys.argv[1:] if argv is None else argv, {*known, *_WITHOUT_CLUSTER})
    if not words or words[0] == "help":
        words = [*words[1:2], "--help"]
    elif words[0] == "version":
        words = ["--version"]
    arrange = getattr(known.get(words[0]), "arrange", None)
    args, more = parser.parse_known_args([words[0], *arrange(words[1:])] if arrange is not None else words)
    if more and (not isinstance(vars(args).get("target"), list) or any(w.startswith("-") for w in more)):
        parser.command(args.command).reject_unknown(more)
    if more:  # names after options, as in ``pod -n default NAME``
        args.target += more
    code = GOOD
    try:
        with few_collections() if _reads_once(args) else nullcontext():
            code = known[args.command].run(args)
        sys.stdout.flush()
    except CommandError as error:
        print(error if error.located else f"sharing-affinity {args.command}: {error}", file=sys.stderr)
        return error.code
    except ModuleNotFoundError as error:
        if (error.name or "").partition(".")[0] in ("sharing_affinity", "kubernetes_cel"):
            raise
        install = "pip install '.[operator]' in a clone"
        print(f"sharing-affinity {args.command}: needs package {error.name}; run {install}", file=sys.stderr)
        return BAD_INPUT
    except MemoryError:
        code = _OUT_OF_MEMORY  # the message waits until the traceback has released the objects
    except OSError as error:
        if not _is_closed_pipe(error):
            raise
        # The reader of the pipe (head, less) has ended. Discard the rest of the output.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    except KeyboardInterrupt:
        return 130  # as a shell reports it
    if code == _OUT_OF_MEMORY:
        problem = "the input is too large for the available memory; leave out objects"
        print(f"sharing-affinity {args.command}: {problem}", file=sys.stderr)
        return BAD_INPUT
    return code
