"""`simulate --fail-on-pending` and `lint` agree with a dry run of `kubectl apply` on damaged files."""

import json
import re

import pytest
from harness.builders import damage
from harness.cli.commands import Cli
from harness.plugins.sizes import first

from e2e.errors import ApiError

pytestmark = pytest.mark.integration

SEEDS = 40
"""For each kind and round."""
UNCHECKED = re.compile(
    r"(^|\.)(restartPolicy|volumes|(initC|c)ontainers\[\d\]\.(name|image|env|ports|volumeMounts))\b"
)
"""The fields of the manifests that decide nothing about devices. Only their names and types are checked."""


def refusal(cluster, collection, raw):
    """Send an object as kubectl does: strictly, and without nulls."""
    sent = json.loads(json.dumps(raw), object_hook=lambda o: {k: v for k, v in o.items() if v is not None})
    try:
        cluster.request("POST", f"{collection}?dryRun=All&fieldValidation=Strict", sent)
    except ApiError as error:
        if error.status not in (400, 403, 422):
            raise
        return str(error)
    return ""


def must_be_found(answer):
    fields = re.findall(
        r"(\S+): (?:(?:Required|Invalid|Duplicate|Unsupported) value|Not found|Forbidden)", answer
    )
    return not fields or not all(map(UNCHECKED.search, fields))


@pytest.mark.parametrize("round_", first(1, range(10)))
@pytest.mark.parametrize("kind", damage.manifests())
def test_simulate_and_lint_reject_manifests_that_the_api_server_refuses(
    control_plane, namespace, tmp_path, capsys, kind, round_
):
    cli, manifests = Cli(tmp_path, capsys), damage.manifests()
    correct = manifests.pop(kind)
    needed = [
        manifests[one] for one in ("DeviceClass", "ResourceClaim", "ResourceClaimTemplate") if one != kind
    ]
    others = cli.file(
        *damage.surroundings(), *needed, *[manifests.get("Pod")] * (len(needed) < 3), name="b.yaml"
    )
    root = "/api/v1" if kind == "Pod" else f"/apis/{correct['apiVersion']}"
    inside = "deviceclasses" if kind == "DeviceClass" else f"namespaces/{namespace}/{kind.lower()}s"
    collection = f"{root}/{inside}"
    assert refusal(control_plane, collection, correct) == ""
    assert cli.run("simulate", "--fail-on-pending", "-f", others, cli.file(correct))[0] == 0

    refused, wrong = 0, []
    for seed in range(round_ * SEEDS, (round_ + 1) * SEEDS):
        file = cli.file(raw := damage.damaged(correct, f"{kind}/{seed}"))
        answer = refusal(control_plane, collection, raw)
        refused += bool(answer)
        code, _, err = cli.run("simulate", "--fail-on-pending", "-f", others, file)
        lint, findings, _ = cli.run("lint", "-f", file)
        is_missed = must_be_found(answer) and (code not in (1, 2) or lint not in (1, 2))
        if is_missed if answer else (lint or "server refuses" in err):
            wrong.append(
                f"seed {seed}: {answer or 'accepted'}\n{code} {err}{lint} {findings}{json.dumps(raw)}"
            )
    assert not wrong, "\n\n".join(wrong)
    assert refused > SEEDS / 2


def test_lint_accepts_unusual_manifests_that_kubectl_applies(control_plane, namespace, tmp_path, capsys):
    cli, manifests = Cli(tmp_path, capsys), damage.manifests()
    raws = [damage.with_field(manifests["Deployment"], *change) for change in damage.ODD]
    for kind in ("Deployment", "ResourceClaimTemplate", "DeviceClass"):
        raws += damage.nulled(manifests[kind])
    raws = [raw | {"metadata": {"name": f"odd-{index}"}} for index, raw in enumerate(raws)]

    apply = ("apply", "--dry-run=server", "-n", namespace, "-f", cli.file(*raws))
    said = control_plane.kubectl(*apply, check=False, timeout=180)
    accepted = [raw for raw in raws if f"/{raw['metadata']['name']} created" in said]

    assert accepted[: len(damage.ODD)] == raws[: len(damage.ODD)]
    assert len(accepted) > len(raws) / 3
    assert cli.run("lint", "-f", cli.file(*accepted))[:2] == (0, "")
