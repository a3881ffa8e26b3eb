import pytest

from sharing_affinity.api import KubernetesVersion, parse_kubernetes_version
from sharing_affinity.api.kubernetes_version import version_of_server
from sharing_affinity.engine import Options


@pytest.mark.parametrize(
    ("text", "minor"),
    [
        ("1.38", 38),
        ("v1.38.0-rc.0", 38),
        ("1.38+", 38),
        ("v1.37.2-gke.100", 37),
        ("v1.36.3+k3s1", 36),
        ("v1.39.0-alpha.1.25+0123abc-dirty", 39),
        ("1.100", 100),
    ],
)
def test_versions_of_people_and_servers(text, minor):
    assert parse_kubernetes_version(text) == KubernetesVersion(1, minor)
    assert str(parse_kubernetes_version(text)) == f"1.{minor}"


@pytest.mark.parametrize("text", ["", "38", "latest", "1.x", "1.38.", "1.38.0.1", "1,38"])
def test_other_text_is_refused_with_an_example(text):
    with pytest.raises(ValueError, match=r"is not a Kubernetes version such as 1\.38"):
        parse_kubernetes_version(text)


def test_an_old_release_is_refused():
    with pytest.raises(ValueError, match=r"1\.4 is not supported; 1\.36 or newer"):
        parse_kubernetes_version("1.4")


def test_the_engine_follows_1_37_by_default():
    assert Options().kubernetes_version == (1, 37)


@pytest.mark.parametrize(
    ("answer", "minor"),
    [
        ({"major": "1", "minor": "38+", "gitVersion": "v1.38.1-eks-1"}, 38),
        ({"major": "1", "minor": "38", "emulationMajor": "1", "emulationMinor": "37"}, 38),
        ({"major": "", "minor": "", "gitVersion": "v1.36.3"}, 36),
        ({"gitVersion": "v0.0.0-master"}, 37),
    ],
)
def test_the_version_of_a_server(answer, minor):
    assert version_of_server(answer) == (1, minor)
