"""After a driver is removed, commands name what is left, and the command that they print removes it."""

import json
import re
from pathlib import Path

import pytest
from harness.cli.commands import Cli
from harness.control_plane.operator import SUBNET, Site


@pytest.fixture
def cli(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Cli:
    return Cli(tmp_path, capsys)


def wipe(site: Site, node: str) -> None:
    """Do what the kubelet does when a driver has gone."""
    selector = f"--field-selector=spec.driver={site.driver},spec.nodeName={node}"
    site.cluster.kubectl("delete", "resourceslices", selector)


def slices(site: Site) -> list[str]:
    selector = f"--field-selector=spec.driver={site.driver}"
    return site.cluster.kubectl("get", "sas", selector, "-o", "jsonpath={..metadata.name}").split()


def ask(cli: Cli, site: Site, *argv: str) -> tuple[int, str, str]:
    return cli.run(*argv, f"--kubeconfig={site.cluster.kubeconfig}")


def doctor(cli: Cli, site: Site) -> list[dict[str, str]]:
    findings = json.loads(ask(cli, site, "doctor", "--lease=", "-o", "json")[1])["findings"]
    return [found for found in findings if found["check"] == "slices" and site.driver in found["found"]]


def follow(site: Site, remedy: str) -> None:
    (command,) = re.findall("`kubectl (.*)`", remedy)
    site.cluster.kubectl(*command.split())


def test_doctor_prints_a_command_that_deletes_the_slices_of_a_removed_driver(
    kubeconfig: Path, site: Site, cli: Cli
) -> None:
    first, *others = nodes = [site.node(name) for name in "abc"]
    for node in nodes:
        site.publish(node)
    left, *kept = slices(site)
    wipe(site, first)
    wrong, good = doctor(cli, site)
    assert wrong["found"].endswith(f"pool {first}: no ResourceSlice, only SharingAffinitySlice {left}")
    assert good["found"].endswith("2 of 3 pools are usable")
    assert wrong["remedy"] in ask(cli, site, "locks", "-o", "json")[1]
    assert wrong["remedy"] in ask(cli, site, "extractors", "status", f"--driver={site.driver}")[2]
    follow(site, wrong["remedy"])
    assert slices(site) == kept

    for node in others:
        wipe(site, node)
    (wrong,) = doctor(cli, site)
    assert wrong["found"].endswith(", ".join(kept))
    follow(site, wrong["remedy"])
    assert doctor(cli, site) == []


def test_doctor_prints_a_command_that_deletes_the_sharing_affinity_driver_of_a_removed_driver(
    kubeconfig: Path, site: Site, cli: Cli
) -> None:
    site.declare(SUBNET)
    (wrong,) = doctor(cli, site)
    follow(site, wrong["remedy"])
    assert doctor(cli, site) == []
