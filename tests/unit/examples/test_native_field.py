"""Commands on a pool in the form of the KEP: extractors in a ResourceSlice, and devices without the taint."""

import json
from typing import Any

import pytest
import yaml
from harness.builders import recipes
from harness.cli.commands import Cli

Json = dict[str, Any]
BAND = {"name": "band", "expression": 'parameters.?band.orValue("")'}
OVER_OBJECT = {"name": "band", "expression": 'object.kind != "RadioConfig" ? "" : object.band'}


def example(*extractors: Json, **spec: Any) -> list[Json]:
    """The objects of the example, with these changes to the slice of extractors, which is the first."""
    objects = list(filter(None, yaml.safe_load_all((recipes.EXAMPLES / "native-field.yaml").read_text())))
    objects[0]["spec"] |= spec | ({"sharingAffinity": list(extractors)} if extractors else {})
    return objects


@pytest.mark.parametrize("count", [1, 2, None], ids=["extractors", "slices", "all"])
def test_lint_needs_no_taint(cli: Cli, count: int | None) -> None:
    assert cli.answer("lint", "--target=native", "-f", cli.file(*example()[:count])) == {
        "findings": [],
        "warnings": [],
    }


def test_lint_for_the_operator_names_both_remedies(cli: Cli) -> None:
    (found,) = cli.answer("lint", "-f", cli.file(*example()), code=1)["findings"]
    assert found["message"].endswith("add --target native, or move the extractors to a SharingAffinityDriver")


@pytest.mark.parametrize(
    ("objects", "said"),
    [
        (example(OVER_OBJECT), "rename the variable object"),
        (example(BAND | {"expression": "parameters."}), "[compile]"),
        (example(BAND | {"name": "Band"}), "lower-case DNS label"),
        (example(BAND | {"default": "uhf"}), "sharingAffinity[0].default"),
        (example(BAND, BAND), "declared twice"),
        (example(BAND, BAND)[:1], "declared twice"),
        (example(devices=[{"name": "radio1"}]), "both devices and sharingAffinity"),
        (example(pool={"name": "mast", "generation": 0, "resourceSliceCount": 2}), "1 of 2"),
        (example(pool={"name": "mast", "generation": 2, "resourceSliceCount": 2}), "1 of 2"),
        (example(sharingAffinity="band"), "[schema]"),
    ],
)
def test_lint_finds_mistakes(cli: Cli, objects: list[Json], said: str) -> None:
    code, out, err = cli.run("lint", "--target=native", "-f", cli.file(*objects))
    assert code == 1
    assert said in out
    assert " 1 problem(s)" in err


@pytest.mark.parametrize("extractor", [BAND, OVER_OBJECT])
def test_eval_reads_the_field(cli: Cli, extractor: Json) -> None:
    file = cli.file(*example(extractor))
    code, out, _ = cli.run("eval", "-f", file, "--object", file, "-o", "json")
    assert code == 0
    assert [json.loads(line)["keys"] for line in out.splitlines()] == [{"band": "uhf"}, {"band": "vhf"}]
    assert "without --object" in cli.run("eval", "-f", file)[2]


@pytest.mark.parametrize("extractor", [BAND, OVER_OBJECT])
def test_simulate_keeps_bands_apart_and_says_what_it_assumes(cli: Cli, extractor: Json) -> None:
    _, out, err = cli.run("simulate", "-f", cli.file(*example(extractor)), "-o", "json")
    content = json.loads(out)
    assert [pod["node"] for pod in content["pods"]] == ["mast", "mast", None]
    assert [device["lock"] for device in content["devices"]] == [{"band": "uhf"}]
    (warning,) = err.splitlines()
    assert "only the native feature reads this field" in warning


def test_other_pools_of_the_driver_stay_ordinary(cli: Cli) -> None:
    other = example()[1] | {"metadata": {"name": "other"}}
    other["spec"]["pool"] = {"name": "other", "generation": 1, "resourceSliceCount": 1}
    out = cli.run("simulate", "-f", cli.file(*example()[:2], other), "-o", "json")[1]
    assert [device["pool"] for device in json.loads(out)["devices"]] == ["mast"]
