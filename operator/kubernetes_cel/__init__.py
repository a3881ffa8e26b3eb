"""Kubernetes CEL for Python: the ValidatingAdmissionPolicy environment, with its costs and limits.

    environment = Environment.admission()
    program = environment.compile('has(object.subnet) ? object.subnet : ""', output="string")
    program.estimate.max                                # 2
    program.evaluate({"object": {"subnet": "a"}})       # "a"

Expressions are parsed by cel-python's parser (its grammar extended), then checked, estimated and planned
here, so that values, errors and costs are cel-go's. The package knows nothing of DRA apart from
`Environment.device()`.

The package gives one answer on all versions of Kubernetes, so that an upgrade changes no lock. Of the
additions in 1.38, it has `cidr(x).isMask()`, and the estimated sizes of types and of parts of URLs. It
follows 1.37 in these points:

* The estimate counts nothing for a field of a value of unknown type.
* The actual cost of comparing optionals, and of calls with a failed argument, is that of 1.37.
* Macros such as `exists` fail on `""`.
* `device.attributes[dyn(1)]` finds no domain.
* Quantities with 19 or more digits are rounded and converted as in 1.37.

Estimates for an input of 10 KiB:

* a field, or a comparison with a constant: 1 to 15.
* `.lowerAscii()`, `.trim()`, `.substring()`, `+`, `string()`: 1,025.
* `.replace()`, `.split()`: 2,049.
* `.contains()`: 1,025 for every 10 characters of the argument.
* `.matches()`, `.find()`: 1,025 for every 4 characters of the pattern.
* `x in parameters.list`: 10,241.
* `.exists()`, `.all()`: about 60,000.
* `.filter()`, `.map()`: about 150,000.
"""

from kubernetes_cel.environment import MAX_LENGTH, OBJECT_SIZE, Environment
from kubernetes_cel.errors import (
    CelError,
    CheckError,
    CompileError,
    CostLimitExceeded,
    EvaluationError,
    Issue,
    LengthError,
    NonStringError,
    ParseError,
)
from kubernetes_cel.program import COST_LIMIT, Program, RunResult
from kubernetes_cel.values import from_json

__all__ = [
    "COST_LIMIT",
    "MAX_LENGTH",
    "OBJECT_SIZE",
    "CelError",
    "CheckError",
    "CompileError",
    "CostLimitExceeded",
    "Environment",
    "EvaluationError",
    "Issue",
    "LengthError",
    "NonStringError",
    "ParseError",
    "Program",
    "RunResult",
    "from_json",
]
