"""Creates nodes for macros, with new ids at the position of the macro call."""

from collections.abc import Callable
from typing import Any

from kubernetes_cel.ast import (
    Call,
    Comprehension,
    Entry,
    Expr,
    Field,
    Ident,
    ListLiteral,
    Literal,
    MapLiteral,
    Select,
    StructLiteral,
)

#: The accumulator's name; an author cannot write it.
ACCUMULATOR = "@result"
#: The accumulator's old name, which loop variables still may not take.
OLD_ACCUMULATOR = "__result__"
#: The variable of loops that do not loop.
UNUSED = "#unused"


class MacroError(Exception):
    """Arguments a macro does not accept; `node` is the id of the offending argument."""

    def __init__(self, node: int, message: str) -> None:
        super().__init__(message)
        self.node = node
        self.message = message


class Expander:
    """Makes nodes for a macro. `new_id()` returns a fresh id placed at the macro call."""

    __slots__ = ("new_id",)

    def __init__(self, new_id: Callable[[], int]) -> None:
        self.new_id = new_id

    def literal(self, value: Any) -> Expr:
        """A constant."""
        return Literal(self.new_id(), value)

    def ident(self, name: str) -> Expr:
        """A name."""
        return Ident(self.new_id(), name)

    def accumulator(self) -> Expr:
        """The accumulator's value."""
        return Ident(self.new_id(), ACCUMULATOR)

    def list(self, *elements: Expr) -> Expr:
        """A list literal."""
        return ListLiteral(self.new_id(), list(elements))

    def map(self) -> Expr:
        """An empty map literal."""
        return MapLiteral(self.new_id(), [])

    def call(self, function: str, *args: Expr) -> Expr:
        """A call of a global function or operator."""
        return Call(self.new_id(), function, None, list(args))

    def member_call(self, function: str, target: Expr, *args: Expr) -> Expr:
        """A call of a member function."""
        return Call(self.new_id(), function, target, list(args))

    def presence(self, operand: Expr, field: str) -> Expr:
        """`has(operand.field)`."""
        return Select(self.new_id(), operand, field, test_only=True)

    def fold(
        self,
        over: Expr,
        variables: tuple[str, str],
        init: Expr,
        condition: Expr,
        step: Expr,
        result: Expr,
        *,
        accumulator: str = ACCUMULATOR,
        macro: str = "",
    ) -> Expr:
        """A comprehension; the second variable is empty for one-variable macros."""
        return Comprehension(
            self.new_id(), over, *variables, accumulator, init, condition, step, result, macro
        )

    def copy(self, node: Expr) -> Expr:
        """The same tree with fresh ids."""
        new = self.new_id()
        if isinstance(node, Literal):
            return Literal(new, node.value)
        if isinstance(node, Ident):
            return Ident(new, node.name)
        if isinstance(node, Select):
            return Select(new, self.copy(node.operand), node.field, node.test_only)
        if isinstance(node, Call):
            target = None if node.target is None else self.copy(node.target)
            return Call(new, node.function, target, [self.copy(arg) for arg in node.args])
        if isinstance(node, ListLiteral):
            return ListLiteral(new, [self.copy(e) for e in node.elements], node.optional)
        if isinstance(node, MapLiteral):
            return MapLiteral(
                new,
                [
                    Entry(self.new_id(), self.copy(e.key), self.copy(e.value), e.optional)
                    for e in node.entries
                ],
            )
        if isinstance(node, StructLiteral):
            return StructLiteral(
                new,
                node.name,
                [Field(self.new_id(), f.name, self.copy(f.value), f.optional) for f in node.fields],
            )
        return Comprehension(
            new,
            self.copy(node.iter_range),
            node.iter_var,
            node.iter_var2,
            node.accu_var,
            self.copy(node.accu_init),
            self.copy(node.condition),
            self.copy(node.step),
            self.copy(node.result),
            node.macro,
        )
