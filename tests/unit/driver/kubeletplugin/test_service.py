"""NodePrepareResources and NodeUnprepareResources as the kubelet calls them."""

from types import SimpleNamespace
from typing import Any

import grpc
import pytest
from harness.driver.dra_plugin import Served
from harness.driver.kubelet import KubeletClient
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from affinity_driver.kubeletplugin import service
from affinity_driver.proto import dra_v1_pb2 as dra
from e2e.cluster import PATIENCE, wait_for


def claim(name: str, uid: str | None = None) -> dict[str, Any]:
    return {"metadata": {"namespace": "default", "name": name, "uid": uid or f"uid-{name}"}}


class TestPrepare:
    def test_answer(self, client: KubeletClient) -> None:
        entry = client.prepare(claim("good"))["uid-good"]
        (device,) = entry.devices
        assert (list(device.request_names), device.pool_name, device.device_name) == (
            ["nic"],
            "node-a",
            "eth1",
        )
        assert list(device.cdi_device_ids) == ["k/c=uid-good"]
        assert device.HasField("share_id")
        assert device.share_id == "share-uid-good"
        assert entry.error == ""

    def test_every_claim_has_an_entry_and_fails_alone(self, served: Served, client: KubeletClient) -> None:
        answer = client.prepare(*(claim(name) for name in ("good", "reject", "gone", "crash")))
        assert {uid: entry.error for uid, entry in answer.items()} == {
            "uid-good": "",
            "uid-reject": "device eth1 is in use",
            "uid-gone": "claim does not exist any more",
            "uid-crash": "internal error: ZeroDivisionError: oops",
        }
        assert sorted(served.seen.calls) == [
            ("prepare", outcome) for outcome in ("claim", "incompatible", "internal", "ok")
        ]

    def test_errors_with_invalid_characters_are_reported(self, served: Served, client: KubeletClient) -> None:
        """JSON allows half of a surrogate pair, protobuf does not; both come from a claim's parameters."""
        answer = client.prepare(claim("good"), claim("odd"))
        assert answer["uid-good"].error == ""
        assert answer["uid-odd"].error.startswith("parameters.\\ud800xxx")
        assert len(answer["uid-odd"].error) <= 1024

    def test_an_empty_call_is_a_cheap_probe(self, served: Served, client: KubeletClient) -> None:
        assert client.prepare() == {}
        assert served.seen.calls == []

    def test_unprepare_answers_for_every_claim(self, client: KubeletClient) -> None:
        assert client.unprepare(claim("good"), claim("crash")) == {
            "uid-good": "",
            "uid-crash": "internal error: ZeroDivisionError: oops",
        }

    @pytest.mark.parametrize("uid", ["", "../../etc/passwd", "a/b", ".", "x" * 64, "é"])
    def test_an_invalid_uid_never_becomes_a_file_name(
        self, served: Served, client: KubeletClient, uid: str
    ) -> None:
        entry = client.prepare(
            claim("good", uid) if uid else {"metadata": {"namespace": "", "name": "", "uid": ""}}
        )
        assert "invalid claim UID" in entry[uid].error
        assert served.plugin.calls == []

    def test_work_outlives_the_deadline_and_the_retry_joins_it(self, served, client, monkeypatch):
        def clock():
            """The deadline passes when the first claim has its answer."""
            return 3600.0 * len(served.seen.calls)

        with monkeypatch.context() as patch:
            patch.setattr(service, "time", SimpleNamespace(monotonic=clock))
            first = client.prepare(claim("good"), claim("slow"))
        assert "still in progress" in first["uid-slow"].error
        assert first["uid-good"].error == ""

        def join_and_go_on(*job):
            joined = submit(*job)
            served.plugin.go_on.set()
            return joined

        submit = served.service._jobs.submit
        monkeypatch.setattr(served.service._jobs, "submit", join_and_go_on)
        assert client.prepare(claim("slow"))["uid-slow"].error == ""
        assert served.plugin.calls.count(("prepare", "uid-slow")) == 1

    def test_a_cancelled_call_does_not_stop_the_work(self, served: Served, client: KubeletClient) -> None:
        call = client.start_prepare(claim("slow"))
        wait_for("the work to begin", lambda: ("prepare", "uid-slow") in served.plugin.calls)
        call.cancel()
        served.plugin.go_on.set()
        assert client.prepare(claim("slow"))["uid-slow"].error == ""
        assert served.plugin.calls.count(("prepare", "uid-slow")) <= 2

    @pytest.mark.parametrize("last", ["prepare", "unprepare"])
    def test_calls_for_one_claim_take_effect_in_their_order(
        self, served: Served, client: KubeletClient, last: str
    ) -> None:
        """A pod ends while its claim is prepared, and the next pod with that claim starts.

        https://github.com/kubernetes/kubernetes/issues/140527
        """
        slow = claim("slow")
        served.service.margin = 3600.0  # each call is at its deadline

        def begin(operation: str) -> str:
            if operation == "prepare":
                return str(client.prepare(slow)["uid-slow"].error)
            return client.unprepare(slow)["uid-slow"]

        for operation in ["prepare", "unprepare", "prepare", "unprepare"][: 3 if last == "prepare" else 4]:
            assert "still in progress" in begin(operation)
        served.plugin.go_on.set()
        assert served.service.drain(PATIENCE)
        assert served.plugin.prepared == ({"uid-slow"} if last == "prepare" else set())

    def test_thirty_waiting_calls_delay_no_other(self, served: Served, client: KubeletClient) -> None:
        waiting = [
            client.start_prepare(*(claim("slow", f"{uid}-{number}") for uid in "ab"), timeout=PATIENCE)
            for number in range(30)
        ]
        wait_for("all claims to be in progress", lambda: len(served.plugin.calls) == 60)
        assert client.prepare(claim("good"))["uid-good"].error == ""
        assert served.plugin.prepared == {"uid-good"}, "it waited for others"
        served.plugin.go_on.set()
        assert {entry.error for call in waiting for entry in call.result().claims.values()} == {""}

    def test_too_many_claims_are_refused_whole(self, client: KubeletClient) -> None:
        with pytest.raises(grpc.RpcError) as refused:
            client.prepare(*(claim("good", f"u{number}") for number in range(1025)))
        assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT


class TestHostileCalls:
    """The service survives invalid calls, and nothing of them gets into a file name."""

    @settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
    @given(
        data=st.binary(max_size=300),
        method=st.sampled_from(["NodePrepareResources", "NodeUnprepareResources"]),
    )
    def test_any_bytes(self, served: Served, client: KubeletClient, data: bytes, method: str) -> None:
        before = len(served.plugin.calls)
        code = None
        try:
            client.raw(method, data)
        except grpc.RpcError as error:
            code = error.code()
        assert code in {None, grpc.StatusCode.INTERNAL, grpc.StatusCode.INVALID_ARGUMENT}
        for _, uid in served.plugin.calls[before:]:
            assert "/" not in uid
            assert uid not in {"", ".", ".."}

    def test_unknown_fields_are_ignored(self, client: KubeletClient) -> None:
        known = dra.NodePrepareResourcesRequest(claims=[dra.Claim(namespace="d", name="good", uid="u-1")])
        unknown = b"\xfa\x3f\x03abc"  # field 1023, length-delimited
        answer = dra.NodePrepareResourcesResponse.FromString(
            client.raw("NodePrepareResources", known.SerializeToString() + unknown)
        )
        assert answer.claims["u-1"].error == ""

    def test_oversized_messages_are_refused(self, client: KubeletClient) -> None:
        with pytest.raises(grpc.RpcError) as refused:
            client.raw("NodePrepareResources", b"\0" * (4 * 1024 * 1024 + 1))
        assert refused.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert client.prepare(claim("good"))["uid-good"].error == ""

    def test_unknown_methods_and_services_are_unimplemented(self, client: KubeletClient) -> None:
        with pytest.raises(grpc.RpcError) as refused:
            client.raw("NodeDance", b"")
        assert refused.value.code() is grpc.StatusCode.UNIMPLEMENTED

    def test_many_cancelled_calls_leave_a_working_service(
        self, served: Served, client: KubeletClient
    ) -> None:
        for number in range(100):
            client.start_prepare(claim("slow", f"u{number % 10}")).cancel()
        served.plugin.go_on.set()
        assert client.prepare(claim("good"))["uid-good"].error == ""
        assert served.service.drain(PATIENCE)
