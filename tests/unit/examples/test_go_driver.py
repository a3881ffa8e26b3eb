"""The Go driver is the one of docs/reference/driver-contract.md. tests/e2e/test_verify.py runs it."""

import re
from pathlib import Path

import yaml
from harness.driver.go_driver import FOLDER, MANIFESTS

from e2e import versions
from sharing_affinity.commands.doctor.cluster import rights

PAGE = (FOLDER.parents[1] / "docs/reference/driver-contract.md").read_text()


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)


def test_the_page_quotes_the_example() -> None:
    declared, role, *_ = blocks("yaml")
    assert declared == (MANIFESTS / "sharingaffinitydriver.yaml").read_text()
    assert role in (MANIFESTS / "rbac.yaml").read_text().split("---\n")
    (comparison,) = blocks("go")
    assert " ".join(comparison.split()) in " ".join((FOLDER / "prepare.go").read_text().split())


def test_doctor_asks_for_the_rights_of_the_page() -> None:
    rules = yaml.safe_load(blocks("yaml")[1])["rules"]
    granted = {(verb, *r["apiGroups"], *r["resources"], "") for r in rules for verb in r["verbs"]}
    assert granted == set(rights("radio.example.com", adopted=True))


def pins(module: Path) -> dict[str, str]:
    text = (module / "go.mod").read_text()
    return dict(re.findall(r"\t(\S+) (v\S+)", text) + re.findall(r"=> (\S+) (v\S+)", text))


def test_its_libraries_are_those_of_the_test_cluster() -> None:
    """With other versions, Go would compile for minutes. The page describes the pinned controller."""
    own = pins(FOLDER)
    assert own.items() <= pins(versions.KUBERNETES["1.37"].module).items()
    assert f"In {own['k8s.io/dynamic-resource-allocation']}," in PAGE
