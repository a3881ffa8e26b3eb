"""Follows the pages Drain, Capacity and Repacking on a node with two idle GPUs."""

from e2e.product import ROOT
from harness.manual.transcripts import sections

DRAIN, CAPACITY, REPACKING = (
    (ROOT / f"docs/tasks/{name}.md").read_text() for name in ("drain", "capacity", "density")
)
DRAIN_DEVICE, _, DRAIN_NODES = DRAIN.partition("\n## Upgrade the nodes of a full cluster\n")


def repack(reader, turn_on):
    before, after = REPACKING.split("\nNow [turn on]")
    reader.follow(sections(CAPACITY)["Start the example"] + before)
    turn_on()
    reader.follow(after + sections(CAPACITY)["Undo"])


def assert_nothing_is_left(reader):
    kinds = "deployments,pods,poddisruptionbudgets,resourceclaims,resourceclaimtemplates"
    reader.check(f"kubectl get {kinds} -o name | wc -l", ("0",))
    reader.check("sharing-affinity locks", ("...", "2 devices: 2 clean, 0 shared."))
