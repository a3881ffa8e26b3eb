"""`simulate` finds the strategy in both places of a template, as a cluster with the policies does."""

import pytest
from harness.builders import objects as o

LABELS = {"labels": {"sharingaffinity.dev/strategy": "NeverSetLock"}}


@pytest.mark.parametrize(("own", "inner"), [(LABELS, {}), ({}, LABELS)])
def test_the_claims_of_a_labelled_template_only_join(cli, own, inner):
    claim = o.claim("batch", "A", **own)
    template = {**claim, "kind": "ResourceClaimTemplate", "spec": {"metadata": inner, "spec": claim["spec"]}}
    pod = o.pod("job", resourceClaims=[{"name": "nic", "resourceClaimTemplateName": "batch"}])
    _, out, _ = cli.run("simulate", "-f", cli.file(o.device_class(), *o.equipped("node-a"), template, pod))
    assert "NeverSetLock" in out
