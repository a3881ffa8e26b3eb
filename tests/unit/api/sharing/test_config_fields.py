"""The fields that messages name for the ways in which people write extractors."""

import pytest

from sharing_affinity.api import Extractor
from sharing_affinity.api.sharing.config_fields import misspellings, wanted

VERSIONS = 'parameters.apiVersion == "g/v0" ? parameters.?subnetID.orValue("") : parameters.subnet'


@pytest.mark.parametrize(
    ("expression", "configs", "text"),
    [
        ('object.kind == "K" && has(object.a) ? object.a : ""', [], 'field "a" in a config of kind K'),
        (
            'object.?kind.orValue("") != "K" ? "" : object.a',
            [{"kind": []}],
            'field "a" in a config of kind K',
        ),
        ('has(parameters.a) ? parameters.a.b.lowerAscii() : ""', [], 'field "a.b" in a config'),
        ('parameters["a-b"] + "parameters.x" + parameters.c', [], 'fields "a-b", "c" in a config'),
        ("parameters.nets.filter(n, n.main)[0].id", [], 'field "nets" in a config'),
        (VERSIONS, [{"apiVersion": "g/v1"}], 'field "subnet" in a config'),
        (VERSIONS, [], 'field "subnet" in a config'),
        (VERSIONS, [{"apiVersion": "g/v0"}], 'field "subnetID" in a config (apiVersion g/v0)'),
        ("parameters.kind", [], "a value for key key in a config"),
        ("parameters.(", [], "a value for key key in a config"),
    ],
)
def test_wanted_fields(expression, configs, text):
    assert wanted(Extractor("key", expression), configs) == text


@pytest.mark.parametrize(
    ("expression", "config", "pair"),
    [
        (VERSIONS, {"apiVersion": "g/v1", "subnetID": "a"}, ("subnetID", "subnet")),
        ("parameters.link.trust", {"link": {"trsut": 1}}, ("link.trsut", "link.trust")),
        ("parameters.link.a + parameters.link.b", {"lnk": {}}, ("lnk", "link")),
        ("parameters.link.trust", {"link": "trusted"}, None),
        ("parameters.subnet", {"mtu": 1}, None),
        ("parameters.kinds", {"kind": "K"}, None),
        ("parameters.vlanID", {"vlan": 1}, None),
    ],
)
def test_misspellings(expression, config, pair):
    expected = ['field "{}" is not read; did you mean "{}"?'.format(*pair)] if pair else []
    assert list(misspellings(config, expression, ["parameters.vlan"])) == expected
