"""Environments: the variables and functions of expressions, and compiling.

`Environment.admission()` is the ValidatingAdmissionPolicy environment of Kubernetes 1.38 with the variable
`object` of unknown type. `Environment.device()` is that of DRA device selectors. An environment is immutable
except for its cache of programs, and can be shared between threads.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Literal

from kubernetes_cel import device, types
from kubernetes_cel.ast import Source
from kubernetes_cel.checker import check
from kubernetes_cel.costs import Range, SizeHint
from kubernetes_cel.declarations import Declarations, Library
from kubernetes_cel.errors import CheckError, CompileError, Issue, LengthError
from kubernetes_cel.estimate import estimate_cost
from kubernetes_cel.libraries import ADMISSION
from kubernetes_cel.macros import BINDINGS
from kubernetes_cel.memory import Memo, Memory
from kubernetes_cel.parser import parse
from kubernetes_cel.planner import plan
from kubernetes_cel.program import Program, on_fresh_stack
from kubernetes_cel.standard import OPTIONALS, STANDARD, TWO_VARIABLES
from kubernetes_cel.types import Type
from kubernetes_cel.validators import validate

#: Longest expression in bytes of UTF-8.
MAX_LENGTH = 10 * 1024
#: Largest size of anything below `object`: opaque device configuration is limited to 10 KiB.
OBJECT_SIZE = 10 * 1024
#: Bytes of a program for each node of its tree: measured for the most expensive nodes.
_NODE = 900

#: What an expression's result is required to be; `dyn` is accepted for either, and looked at when it runs.
type Output = Literal["any", "string", "bool"]


@dataclass(frozen=True, slots=True)
class _Failure:
    """A text that does not compile. Each call raises a new exception, because an old one keeps the compiler's
    frames in memory."""

    error: type[CompileError]
    issues: tuple[Issue, ...]


def object_size(variables: Collection[str]) -> SizeHint:
    """The size hint for `variables`: everything below has at most 10,240 elements, characters or bytes."""
    return lambda node: Range(0, OBJECT_SIZE) if node.path and node.path[0] in variables else None


class Environment:
    """Compiles expressions over given variables with given libraries."""

    def __init__(
        self,
        variables: Mapping[str, Type],
        libraries: Iterable[Library] = (),
        *,
        fields: Mapping[str, Mapping[str, Type]] | None = None,
        size_hint: SizeHint = lambda _: None,
        max_length: int = MAX_LENGTH,
        memory: Memory | None = None,
        container: str = "",
    ) -> None:
        """`variables`: name to static type. `fields`: fields of object types. `size_hint`: for estimates.
        `memory`: the budget that programs are kept in.
        `container`: the namespace in which names are looked up first.

        The language definition's own functions, optionals and two-variable comprehensions are always there.
        """
        self._declarations = Declarations.of(
            (STANDARD, OPTIONALS, TWO_VARIABLES, *libraries), variables, fields, container
        )
        self._costs = {
            name: function.cost
            for name, function in self._declarations.functions.items()
            if function.cost is not None
        }
        self._size_hint = size_hint
        self._max_length = max_length
        self._programs: Memo[Output, Program | _Failure] = Memo(memory or Memory())

    @classmethod
    def admission(cls, memory: Memory | None = None, variables: Collection[str] = ("object",)) -> Environment:
        """`variables` (dyn) with the libraries of Kubernetes 1.38, sizes below them bounded by 10,240."""
        declared = dict.fromkeys(variables, types.dyn)
        return cls(declared, ADMISSION, size_hint=object_size(variables), memory=memory)

    @classmethod
    def device(cls, memory: Memory | None = None) -> Environment:
        """`device` as in DRA selectors of Kubernetes 1.38; values come from `device.device_variable`."""
        return cls(
            {"device": device.DEVICE},
            (*ADMISSION, BINDINGS),
            fields=device.FIELDS,
            size_hint=device.size_hint,
            memory=memory,
        )

    def compile(self, text: str, output: Output = "any") -> Program:
        """Compile an expression. The program is cached while there is room.

        Raises `LengthError`, `ParseError` or `CheckError` (all `CompileError`). `output` is the required type
        of the result. A static type that does not fit is a `CheckError`.
        """
        known = self._programs.get(text, output)
        if known is None:
            known, weight = self._compile_once(text, output)
            self._programs.put(text, output, known, weight)
        if isinstance(known, _Failure):
            raise known.error(known.issues, text)
        return known

    def _compile_once(self, text: str, output: Output) -> tuple[Program | _Failure, int]:
        """The program or the failure, and about how many bytes it takes."""
        try:
            try:
                return self._compile(text, output)
            except RecursionError:
                return on_fresh_stack(lambda: self._compile(text, output))
        except CompileError as error:
            issues = error.issues
            return _Failure(type(error), issues), _NODE * len(issues)
        except RecursionError:
            return _Failure(CheckError, (Issue(1, 0, "expression is nested too deeply"),)), _NODE

    def _compile(self, text: str, output: Output) -> tuple[Program, int]:
        length = len(text.encode("utf-8", "surrogatepass"))
        if length > self._max_length:
            message = f"expression is too long: {length} bytes, at most {self._max_length} are allowed"
            raise LengthError([Issue(1, 0, message)], text)
        root, source = parse(text, self._declarations.macros)
        checked = check(root, source, self._declarations)
        validate(checked, self._declarations)
        static_type = checked.types[root.id]
        _require(static_type, output, source)
        estimate = estimate_cost(checked, self._costs, self._size_hint)
        planned = plan(checked, self._declarations)
        program = Program(text, estimate, static_type, planned, output == "string")
        # Beside the nodes there are their constants, which were part of the text.
        return program, _NODE * len(source.offsets) + 4 * length


def _require(t: Type, output: Output, source: Source) -> None:
    if output == "any" or types.is_dyn(t):
        return
    wanted = types.string if output == "string" else types.bool_
    if t != wanted:
        message = f"must evaluate to {output} or the unknown type, not {t}"
        raise CheckError([Issue(1, 0, message)], source.text)
