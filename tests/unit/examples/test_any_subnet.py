"""The recipe for claims that accept any of several values does what its page says."""

from typing import Any

from harness.builders import recipes
from harness.cli.commands import Cli

RECIPE = "any-subnet"


def template(name: str) -> dict[str, Any]:
    (found,) = (t for t in recipes.objects(RECIPE, "ResourceClaimTemplate") if t["metadata"]["name"] == name)
    return found


def places(cli: Cli, *files: str) -> dict[str, tuple[str, str] | None]:
    claims = cli.answer("simulate", "-f", *files)["claims"]
    return {c["name"].partition("-nic-")[0]: recipes.device_and_subnet(c["allocation"]) for c in claims}


def test_each_pod_gets_the_first_subnet_that_has_a_device(cli: Cli) -> None:
    assert places(cli, recipes.path(RECIPE)) == recipes.ANY_SUBNET
    assert cli.answer("lint", "-f", recipes.path(RECIPE))["findings"] == []


def test_a_claim_that_only_joins_leaves_the_clean_device_alone(cli: Cli) -> None:
    joining = template("a-or-b")
    joining["metadata"]["labels"] = {"sharingaffinity.dev/strategy": "NeverSetLock"}
    rest = recipes.objects(RECIPE, "Node", "SharingAffinitySlice", "ResourceSlice", "DeviceClass")
    pods = [pod for pod in recipes.objects(RECIPE, "Pod") if pod["metadata"]["name"] in ("only-b", "a-or-b")]
    assert places(cli, cli.file(*rest, template("only-b"), joining, *pods))["a-or-b"] == ("eth1", "subnet-b")
