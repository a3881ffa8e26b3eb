"""`simulate --fail-on-pending` and `lint` agree with a strict dry run of the API server on damaged files."""

import json

import pytest
from harness import damage
from harness.commands import Cli
from harness.sizes import first

from e2e.errors import ApiError

pytestmark = pytest.mark.integration

SEEDS = 40
"""For each kind and round."""


def refusal(cluster, collection, raw):
    try:
        cluster.request("POST", f"{collection}?dryRun=All&fieldValidation=Strict", raw)
    except ApiError as error:
        if error.status not in (400, 403, 422):
            raise
        return str(error)
    return ""


@pytest.mark.parametrize("round_", first(1, range(10)))
@pytest.mark.parametrize("kind", damage.manifests())
def test_what_the_server_refuses_does_not_pass(control_plane, namespace, tmp_path, capsys, kind, round_):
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
        if (code not in (1, 2) or lint not in (1, 2)) if answer else (lint or "server refuses" in err):
            wrong.append(
                f"seed {seed}: {answer or 'accepted'}\n{code} {err}{lint} {findings}{json.dumps(raw)}"
            )
    assert not wrong, "\n\n".join(wrong)
    assert refused > SEEDS / 2
