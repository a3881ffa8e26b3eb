"""From opaque configs to affinity keys: the scoping rule and the extraction contract, once for everybody.

The operator uses it on live claims and on allocations it finds; the driver uses it again at prepare time.
Both must answer alike, so neither has a rule of its own.

Scope: the configs of a request are those whose opaque ``driver`` is the pool's driver
and whose ``requests`` are empty or name the request, its parent, or ``parent/sub``. Of these, values from the
claim win over values from the DeviceClass key by key; a class config alone may supply a key.

Extraction (KEP "Extractor evaluation contract"): every extractor runs over the configs in scope that are of
its API group and kind. A non-empty string contributes, the empty string does not apply, everything else is
the slice author's error and ends it. So is an expression that does not compile, whether or not a config is
there. Two different values for one key (of the same rank) are the claim author's error. A key without a value
fails strict gating.

A SharingAffinityDriver can change two of these rules. With ``default``, a key without a value gets that one.
With ``configPrecedence: Last``, an extractor reads only the last config of its API group and kind, where the
claim's configs follow those of the DeviceClass. Earlier configs give neither values nor errors.

A SharingAffinitySlice can have a ``default`` too. Its key is then *optional*, and is left out of the result
while it has that value. Only a result that would be empty names the defaults, because no keys mean no lock.

A key with a ``podLabel`` reads no config. It has the value of that label, or else its default.

A preferred key follows the same rules, but alone and with a cost limit of its own. Whatever would be an error
leaves it without a value. :func:`extract` ignores preferred keys, so they never affect a lock.

An expression reads the config as ``parameters``, upstream's name for it, or as ``object``, the KEP's.

`Last` counts by kind, because drivers such as NVIDIA's skip other kinds. There is no `First`: two values make
the pod wait, which is safe. A default does not hide an error of the expression.

An expression that reads a missing field without a guard fails, as the KEP demands. The cause may be a typo in
the claim, so the message names that remedy first. `lint` only warns of such an extractor, because it is
valid.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from kubernetes_cel import CelError, CompileError, Environment, from_json
from kubernetes_cel.memory import Memo, Memory
from sharing_affinity.affinity.cost_advice import cost_advice, estimated_cost
from sharing_affinity.affinity.key_inputs import in_scope_configs as in_scope_configs
from sharing_affinity.api import DeviceConfig, Extractor, names
from sharing_affinity.api.dra.classes import FROM_CLAIM, FROM_CLASS
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels
from sharing_affinity.api.extractors import (
    FieldExtractor,
    LabelExtractor,
    OptionalExtractor,
    defaults_in,
    label_keys,
)
from sharing_affinity.api.keys import KeyMap, cut, key_map, shorten, without
from sharing_affinity.api.sharing.config_fields import VARIABLES as VARIABLES
from sharing_affinity.api.stored.record import RecordedResult

_EVALUATION: Final = 250
"""Bytes of an :class:`Evaluation` beside its texts."""
_MESSAGE: Final = 1000
"""Characters of an error that are remembered."""
NO_CONFIG: Final = DeviceConfig(FROM_CLAIM, (), "", "")
"""In place of the configs of a request that has none: only the expression itself is checked."""


@dataclass(frozen=True, slots=True)
class Extracted:
    """Every extractor is satisfied: the request's effective key map."""

    keys: KeyMap


@dataclass(frozen=True, slots=True)
class Unsatisfied:
    """Strict gating: no config in scope supplies these keys. Not an error; the device is not viable."""

    missing: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ClaimError:
    """The claim contradicts itself: ``key`` has two different values within one request."""

    key: str
    values: tuple[str, str]

    @property
    def message(self) -> str:
        first, second = (shorten(value) for value in self.values)
        return f"its configs give the sharing affinity key {self.key} two values, {first!r} and {second!r}"


Failure = tuple[str, str]
"""The key of an extractor that failed, and the kind of error."""


@dataclass(frozen=True, slots=True)
class SliceError:
    """The slice author's error: ``kind`` is one of parse, type, length, runtime, cost, non-string.

    It is the first of ``failures``, which has each extractor that failed.
    """

    key: str
    kind: str
    problem: str
    failures: tuple[Failure, ...]

    @property
    def message(self) -> str:
        problem = shorten(" ".join(self.problem.split()), 200)
        return f"the extractor of sharing affinity key {self.key} failed ({self.kind}): {problem}"

    @property
    def lacks_field(self) -> str:
        """The absent field that the expression read without a guard. Empty for other errors."""
        return self.problem.partition("no such key: ")[2] if self.kind == "runtime" else ""


Extraction = Extracted | Unsatisfied | ClaimError | SliceError


@dataclass(frozen=True, slots=True)
class Preferred:
    """The preferred keys that have a value, and the extractors that failed."""

    keys: KeyMap
    failures: tuple[Failure, ...]


@dataclass(frozen=True, slots=True)
class Withheld:
    """The pool is withheld from the request, because its extractors cannot handle the claim.

    In place of the error, where errors do not end the attempt.
    """

    error: ClaimError | SliceError


@dataclass(frozen=True, slots=True)
class RequestKeys:
    """What a request of a claim yields for the extractors of one driver's pools. ``configs`` are all that the
    claim and its DeviceClass have, in scope or not."""

    claim: str
    request: str
    driver: str
    extractors: tuple[Extractor, ...]
    configs: tuple[DeviceConfig, ...]
    extraction: Extraction


@dataclass(frozen=True, slots=True)
class KeysChanged:
    """The claim was allocated with other keys than its configs yield now."""

    allocated: KeyMap
    extracted: KeyMap


class Evaluator(Protocol):
    """Evaluates one extractor on one config; :class:`CelEvaluator` is the one to use."""

    def evaluate(self, extractor: Extractor, config: DeviceConfig) -> Evaluation: ...


@dataclass(frozen=True, slots=True)
class Evaluation:
    """What one extractor made of one config: a string, or an error with its kind. ``cost`` is what was
    spent. ``applies``: the config is of the extractor's API group and kind."""

    value: str | None
    error_kind: str = ""
    error: str = ""
    cost: int = 0
    applies: bool = True


NOT_READ: Final = Evaluation("", applies=False)


def environment(memory: Memory | None = None) -> Environment:
    """What the expressions of extractors are compiled in."""
    return Environment.admission(memory, VARIABLES)


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why admission refuses an extractor. ``rule`` is compile or cost."""

    rule: str
    message: str


def refusal(extractor: Extractor, compiler: Environment, *, declared: bool = False) -> Refusal | None:
    """Check that the expression compiles, and that its cost alone is within the pool's budget.

    ``declared``: the extractor is of a SharingAffinityDriver, so the advice may name a ``field``."""
    try:
        cost = compiler.compile(extractor.expression, output="string").estimate.max
    except CompileError as problem:
        return Refusal("compile", f"{extractor.name} ({problem.kind}): {problem.message}")
    if cost <= names.POOL_COST_BUDGET:
        return None
    return Refusal(
        "cost",
        f"{extractor.name}: {estimated_cost(cost)}, over the pool's budget of {names.POOL_COST_BUDGET}; "
        f"{cost_advice(extractor.expression, declared=declared)}",
    )


class CelEvaluator:
    """``kubernetes_cel`` in the admission environment. Programs and results are remembered while ``memory``
    has room, errors like values.

    Results of exhausted cost have a memo of their own: they are few and small, so they stay longest, and what
    has once eaten its whole budget is not run again on the same config.
    """

    def __init__(self, memory: Memory | None = None) -> None:
        memory = memory or Memory()
        self._environment = environment(memory)
        self._memo: Memo[Extractor, Evaluation] = Memo(memory)
        self._exhausted: Memo[Extractor, Evaluation] = Memo(memory)

    def known(self, extractor: Extractor, config: DeviceConfig) -> Evaluation | None:
        """The remembered result, without evaluating anything."""
        return self._memo.get(config.text, extractor) or self._exhausted.get(config.text, extractor)

    def evaluate(self, extractor: Extractor, config: DeviceConfig) -> Evaluation:
        found = self.known(extractor, config)
        if found is None:
            found = self._run(extractor, config)
            memo = self._exhausted if found.error_kind == "cost" else self._memo
            memo.put(config.text, extractor, found, _EVALUATION + len(found.value or "") + len(found.error))
        return found

    def estimate(self, expression: str) -> int | None:
        """The worst-case cost of one evaluation, every size under the config bounded by its limit.

        ``None`` when the expression does not compile.
        """
        try:
            return self._environment.compile(expression, output="string").estimate.max
        except CelError:
            return None

    def problem(self, expression: str) -> str:
        """Why the expression does not compile, in the compiler's words; empty when it does."""
        try:
            self._environment.compile(expression, output="string")
        except CompileError as error:
            return error.message
        except CelError as error:
            return str(error)
        return ""

    def _run(self, extractor: Extractor, config: DeviceConfig) -> Evaluation:
        try:
            program = self._environment.compile(extractor.expression, output="string")
        except CelError as error:
            return Evaluation(None, error.kind, cut(str(error), _MESSAGE))
        if config == NO_CONFIG:
            return Evaluation("")
        parameters = from_json(config.parameters)
        if not isinstance(parameters, dict):
            return Evaluation(None, "runtime", "the parameters of a config are not a JSON object")
        if not extractor.reads(parameters):
            return NOT_READ
        outcome = program.run(dict.fromkeys(VARIABLES, parameters), cost_limit=names.POOL_COST_BUDGET)
        if outcome.error is not None:
            if problem := field_problem(extractor):
                return Evaluation(None, "non-string", problem, outcome.cost)
            return Evaluation(None, outcome.error.kind, cut(str(outcome.error), _MESSAGE), outcome.cost)
        return Evaluation(sys.intern(str(outcome.value)), cost=outcome.cost)


def field_problem(extractor: Extractor) -> str:
    """Name the only error that a ``field`` can have, without the words of CEL. Empty for an expression."""
    if not isinstance(extractor, FieldExtractor):
        return ""
    return f'field "{extractor.field}" must be a string, a number or a boolean, and in no list'


def extract(
    extractors: Sequence[Extractor],
    configs: Sequence[DeviceConfig],
    evaluator: Evaluator,
    labels: Labels = NO_LABELS,
) -> Extraction:
    """Run ``extractors`` over ``configs`` (already in scope) and the ``labels`` of the pod, and merge.

    The outcome does not depend on the order of extractors, nor, without ``last_only``, on that of configs.
    Errors of the slice come before errors of the claim, and those before strict gating. All evaluations
    together may cost :data:`sharing_affinity.api.names.POOL_COST_BUDGET`.
    """
    return _merge(
        [extractor for extractor in extractors if not extractor.preferred], configs, evaluator, labels
    )


def extract_preferred(
    extractors: Sequence[Extractor],
    configs: Sequence[DeviceConfig],
    evaluator: Evaluator,
    labels: Labels = NO_LABELS,
) -> Preferred:
    """Run each of ``extractors`` alone over ``configs`` (already in scope)."""
    outcomes = [_merge([extractor], configs, evaluator, labels) for extractor in extractors]
    return Preferred(
        tuple(sorted(pair for found in outcomes if isinstance(found, Extracted) for pair in found.keys)),
        tuple(failure for found in outcomes if isinstance(found, SliceError) for failure in found.failures),
    )


def _merge(
    extractors: Sequence[Extractor], configs: Sequence[DeviceConfig], evaluator: Evaluator, labels: Labels
) -> Extraction:
    slice_errors: list[tuple[str, str, str]] = []
    claim_errors: list[ClaimError] = []
    keys: dict[str, str] = {}
    defaults: dict[str, str] = {}
    missing: list[str] = []
    cost = 0
    for extractor in sorted(extractors, key=lambda e: e.name):
        if isinstance(extractor, LabelExtractor):
            if value := extractor.value(labels):
                keys[extractor.name] = value
            else:
                missing.append(extractor.name)
            continue
        values: dict[str, set[str]] = {FROM_CLAIM: set(), FROM_CLASS: set()}
        for config, evaluation in _evaluations(extractor, configs or (NO_CONFIG,), evaluator):
            cost += evaluation.cost
            if cost > names.POOL_COST_BUDGET:
                problem = f"reading the configs of the request costs more than {names.POOL_COST_BUDGET}"
                return SliceError(extractor.name, "cost", problem, ((extractor.name, "cost"),))
            if evaluation.value is None:
                slice_errors.append((extractor.name, evaluation.error_kind, evaluation.error))
            elif evaluation.value:
                values[config.source].add(evaluation.value)
        # The claim's values win over the class's, key by key.
        chosen = sorted(values[FROM_CLAIM] or values[FROM_CLASS])
        if len(chosen) > 1:
            claim_errors.append(ClaimError(extractor.name, (chosen[0], chosen[1])))
        elif isinstance(extractor, OptionalExtractor) and chosen in ([], [extractor.default]):
            defaults[extractor.name] = extractor.default
        elif chosen or extractor.default:
            keys[extractor.name] = chosen[0] if chosen else extractor.default
        else:
            missing.append(extractor.name)
    if slice_errors:
        return SliceError(*min(slice_errors), tuple(sorted({(key, kind) for key, kind, _ in slice_errors})))
    if claim_errors:
        return claim_errors[0]
    if missing:
        return Unsatisfied(tuple(missing))
    return Extracted(key_map(keys or defaults))


def _evaluations(
    extractor: Extractor, configs: Sequence[DeviceConfig], evaluator: Evaluator
) -> Iterator[tuple[DeviceConfig, Evaluation]]:
    """Evaluate the configs that count for an extractor."""
    if extractor.last_only:
        configs = sorted(configs, key=lambda config: config.source == FROM_CLAIM)[::-1]
    for config in configs:
        evaluation = evaluator.evaluate(extractor, config)
        yield config, evaluation
        if extractor.last_only and evaluation.applies:
            return


def holder_keys(
    extraction: Extraction,
    recorded: RecordedResult | None,
    extractors: Sequence[Extractor],
    *,
    is_adopted: bool = False,
) -> Extraction | KeysChanged:
    """The keys of a claim that holds a device, or why they are unknown.

    They are extracted from the configs in its allocation with the pool's current ``extractors``. If they
    differ from the keys recorded at its allocation, the device takes no new claim until the holder is gone.

    What cannot change the setting of a device is not compared:

    * keys from pod labels, which the driver never sees;
    * an optional key that was added since, or was removed and had its default;
    * any key that was added or removed since, if the driver ``is_adopted``.
    """
    if not isinstance(extraction, Extracted) or recorded is None:
        return extraction
    defaults = defaults_in(extraction.keys, extractors)
    if recorded.keys == extraction.keys and recorded.default_keys == defaults:
        return extraction
    then = dict(recorded.default_keys + recorded.keys)
    now = dict(defaults + without(extraction.keys, label_keys(extractors)))
    harmless = {one.name for one in extractors if isinstance(one, OptionalExtractor)}
    harmless.update(dict(recorded.default_keys))
    compared = then.keys() & now.keys()
    if not is_adopted:
        compared |= (then.keys() ^ now.keys()) - harmless
    if any(then.get(name) != now.get(name) for name in compared):
        return KeysChanged(key_map(then), key_map(now))
    return extraction
