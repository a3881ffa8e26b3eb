"""The view of a PodGroup. Its fields are the same in all API versions."""

from dataclasses import dataclass

from sharing_affinity.api.core.pods import PodClaim
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader


@dataclass(frozen=True, slots=True)
class PodGroup:
    meta: ObjectMeta
    min_count: int
    """The pods of a gang that have to start together. 0 if the group is no gang."""
    claims: frozenset[tuple[str, str, str]]
    """Name, claim and template of each entry in spec.resourceClaims."""
    unsupported: str
    """A field that restricts the placement in a way that the operator does not know."""
    ends_whole: bool = False
    """Whether kube-scheduler preempts all members if it needs the room of one."""

    def owns(self, entry: PodClaim) -> bool:
        """Whether a pod's entry stands for a claim of the group."""
        return (entry.name, "" if entry.generated else entry.claim, entry.template) in self.claims


def parse_pod_group(raw: object) -> PodGroup:
    """Read a PodGroup. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "PodGroup")
    spec = root.obj("spec")
    policy = spec.obj("schedulingPolicy")
    claims = spec.many(
        "resourceClaims",
        lambda r: (r.text("name"), r.text("resourceClaimName"), r.text("resourceClaimTemplateName")),
    )
    unsupported = [*policy.unknown("basic", "gang"), *spec.obj("schedulingConstraints").unknown()]
    if spec.text("parentCompositePodGroupName"):
        unsupported.append("spec.parentCompositePodGroupName")
    min_count = policy.obj("gang").integer("minCount")
    whole = spec.obj("disruptionMode").has("all")
    return PodGroup(read_meta(root), min_count, frozenset(claims), next(iter(unsupported), ""), whole)
