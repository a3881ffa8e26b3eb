"""The result of a check, as every reporter shows it."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, override

from sharing_affinity.api import AffinityDriver, names
from sharing_affinity.api.apps.controllers import Ref

OK, WARNING, UNKNOWN, WRONG = "ok", "warning", "unknown", "wrong"
"""A warning is a risk that a check has found. Unknown means that the check could not tell."""


@dataclass(frozen=True, slots=True)
class CheckResult:
    """What a check has found, and what to do about it. ``check`` is its topic, and ``verdict`` its severity.

    ``found`` is understood without the other fields.
    """

    check: str
    verdict: str
    found: str
    remedy: str = ""
    subject: Ref | None = None
    path: str = ""
    """The field of the ``subject`` to correct."""
    key: str = ""
    """The sharing affinity key that does not work."""
    code: str = ""
    """That of the catalog. In JSON, other findings, such as dry runs, are named after their topic."""
    where: str = ""
    """File and line."""
    manifests: tuple[Mapping[str, Any], ...] = field(default=(), hash=False)
    """The objects that the remedy says to create."""

    def fails(self, *, strict: bool = False) -> bool:
        return self.verdict == WRONG or (strict and self.verdict == WARNING)

    @property
    def sentence(self) -> str:
        joint = " If not, " if self.found.endswith("?") else "; "
        return joint.join(filter(None, (self.found, self.remedy)))

    @property
    def tag(self) -> str:
        """The code as the end of a line, for looking it up."""
        return f" [{self.code}]" if self.code else ""

    @override
    def __str__(self) -> str:
        if self.where:
            return f"{self.where}: {self.sentence}{self.tag}"
        return self.sentence + self.tag

    def as_json(self) -> dict[str, Any]:
        optional = {
            "object": self.subject and self.subject._asdict(),
            "path": self.path,
            "where": self.where,
            "manifests": list(self.manifests),
        }
        of_topic = "".join(word[0].upper() + word[1:] for word in self.check.split())
        code = "" if self.verdict == OK else self.code or of_topic
        always = {"found": self.found, "remedy": self.remedy, "code": code, "severity": self.verdict}
        return always | {name: value for name, value in optional.items() if value}


def title(ref: Ref) -> str:
    return str(ref) if ref.namespace else f"{ref.kind} {ref.name}"


def driver_ref(name: str) -> Ref:
    return Ref(names.DRIVER_KIND, "", name)


def on_field(
    check: str, subject: Ref, path: str, problem: str, remedy: str, verdict: str = WARNING
) -> CheckResult:
    """Make a finding that begins with its object and field."""
    return CheckResult(check, verdict, f"{title(subject)}: {path}: {problem}", remedy, subject, path)


def on_key(driver: AffinityDriver, key: str, attribute: str, problem: str, remedy: str) -> CheckResult:
    """Make a warning on a present or earlier key of a SharingAffinityDriver."""
    name, keys = driver.meta.name, [one.name for one in driver.extractors]
    path = "spec.sharingAffinity" + (f"[{keys.index(key)}].{attribute}".rstrip(".") if key in keys else "")
    return CheckResult(
        "keys", WARNING, f"driver {name}, key {key}: {problem}", remedy, driver_ref(name), path, key
    )
