"""Registration as the kubelet does it."""

from pathlib import Path

from harness.driver.dra_plugin import Served
from harness.driver.kubelet import KubeletClient


class TestRegistration:
    def test_info_is_what_the_kubelet_asks_for(
        self, served: Served, client: KubeletClient, tmp_path: Path
    ) -> None:
        assert client.info is not None
        assert (client.info.type, client.info.name) == ("DRAPlugin", "nic.example.com")
        assert client.info.endpoint == str(tmp_path / "dra.sock")
        assert list(client.info.supported_versions) == ["v1.DRAPlugin"]
        assert served.registered.is_set()

    def test_a_refused_registration(self, served: Served) -> None:
        refused = KubeletClient(served.registry)
        refused.register(accept=False)
        assert served.registrar.problem == "refused"
        assert served.refusals == ["refused"]
        assert not served.registered.is_set()

    def test_registering_again_after_a_kubelet_restart(self, served: Served) -> None:
        for _ in range(2):
            KubeletClient(served.registry).register()
        assert served.registrar.registered.is_set()
