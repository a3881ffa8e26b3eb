"""The hints for a config that gives no value."""

import pytest

from sharing_affinity.commands.explain.missing_keys import lines


@pytest.mark.parametrize(("otherwise", "blamed"), [('""', True), ('parameters.?subnet.orValue("")', False)])
def test_hint_names_the_api_version_only_if_no_branch_of_the_extractor_handles_it(otherwise, blamed):
    expression = f'parameters.apiVersion == "nic/v2" ? parameters.?subnetID.orValue("") : {otherwise}'
    request = {
        "claim": "web",
        "request": "nic",
        "problem": "",
        "missing": ["subnet"],
        "extractors": [{"name": "subnet", "expression": expression}],
        "configs": [{"source": "FromClaim", "index": 0, "applies": True, "fields": {"apiVersion": "nic/v1"}}],
    }
    assert ('field "apiVersion" is "nic/v1", not "nic/v2"' in list(lines(request))) == blamed
