"""Logins over time and in trouble. `test_login_like_kubectl.py` has the forms of a kubeconfig."""

import asyncio
import base64
import gc
import json
import shutil
import ssl
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import aiohttp
import pytest
from harness.login import certificates, clients
from harness.login.endpoints import Endpoints

from affinity_driver import kube
from e2e.api import ApiClient
from sharing_affinity import kubeconfig
from sharing_affinity.kube.client import Client, CommandClient
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kubeconfig import addresses
from sharing_affinity.kubeconfig.credentials import Tls
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.command_errors import CommandError
from sharing_affinity.runtime.app.kopf_app import Sessions


@pytest.fixture
def endpoints(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Endpoints]:
    monkeypatch.chdir(tmp_path)
    certificates.write(tmp_path)
    with Endpoints(tmp_path) as running:
        yield running


@pytest.fixture
def pod(endpoints: Endpoints, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The current folder is the ServiceAccount of this process."""
    Path("token").write_text("first\n")
    Path("namespace").write_text("team")
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(endpoints.server()))


def write(port: int, user: dict[str, Any] | None = None, proxy: str = "") -> str:
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "ca.crt", "proxy-url": proxy}
    Path("config").write_text(json.dumps(clients.config(cluster, user)))
    return "config"


def plugin(before: str = "true", **status: str) -> dict[str, Any]:
    script = f"{before}; echo '{json.dumps({'status': {'token': 'issued', **status}})}'"
    return {
        "exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", script]}
    }


def tokens(endpoints: Endpoints) -> list[str]:
    return [request["authorization"][0].removeprefix("Bearer ") for request in endpoints.arrived]


def test_only_a_login_imports_the_official_package() -> None:
    program = "import sys, affinity_driver.cli, e2e.api, sharing_affinity.kube.snapshot; print(*sys.modules)"
    modules = subprocess.check_output(
        [sys.executable, "-c", program], text=True, cwd=Path(__file__).parents[3]
    )
    assert "kubernetes" not in modules.split()


def test_verification_is_not_strict() -> None:
    assert not Tls().context().verify_flags & ssl.VERIFY_X509_STRICT


@pytest.mark.usefixtures("pod")
def test_a_pod_logs_in_with_its_service_account(
    endpoints: Endpoints, monkeypatch: pytest.MonkeyPatch
) -> None:
    for client in clients.ALL:
        client(None)
    assert tokens(endpoints) == ["first"] * 3

    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "::1")
    monkeypatch.delenv("KUBERNETES_SERVICE_PORT")
    found = kubeconfig.find()
    assert (found.server, found.namespace) == ("https://[::1]:443", "team")

    Path("token").write_text("")
    with pytest.raises(kubeconfig.AccessError, match=r"ServiceAccount.*empty"):
        kubeconfig.find()


@pytest.mark.usefixtures("pod")
def test_the_driver_logs_in_again_after_a_401(endpoints: Endpoints) -> None:
    api = kube.KubeClient(kube.Login())
    Path("token").write_text("second")
    endpoints.statuses = [401]
    api.get("/version")
    assert tokens(endpoints) == ["first", "second"]


def test_the_driver_follows_a_rotated_authority(
    endpoints: Endpoints, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr("sharing_affinity.kubeconfig.login.time", clock)
    api = kube.KubeClient(kube.Login(Path(write(endpoints.server("eks")))))
    with pytest.raises(kube.ApiError, match="certificate verify failed"):
        api.get("/version")

    shutil.copy("eks-ca.crt", "ca.crt")
    clock.monotonic = lambda: 1000
    assert api.get("/version") == {}

    Path("ca.crt").write_text("half written")
    clock.monotonic = lambda: 2000
    assert api.get("/version") == {}


async def test_the_session_of_kopf_closes_when_its_authority_is_outdated(endpoints: Endpoints) -> None:
    login = Login(write(endpoints.server("eks")))
    opened = await Sessions(login).open()
    async with opened.aiohttp_session as session:
        for rotated in (False, True):
            with pytest.raises(aiohttp.ClientConnectionError):
                await session.get(opened.server)
            assert session.closed == rotated
            shutil.copy("eks-ca.crt", "ca.crt")
            await login.credentials(rejected=await login.credentials())


def test_bodies_keep_their_bytes(endpoints: Endpoints) -> None:
    path, body = Path(write(endpoints.server())), {"b": [None, 2**63], "a": {"unknown": ""}}
    ApiClient(path).request("PUT", "/claim", body)
    kube.KubeClient(kube.Login(path)).apply_status("/claim", body, "m", force=False)
    assert endpoints.bodies == [
        b'{"b":[null,9223372036854775808],"a":{"unknown":""}}',
        json.dumps(body).encode(),
    ]


@pytest.mark.parametrize("client", clients.ALL)
@pytest.mark.parametrize("scheme", ["http", "https", "socks5"])
@pytest.mark.parametrize("answer", [b"HTTP/1.1 407 Who\r\n\r\n", b"nonsense\r\n\r\n", b""], ids=str)
def test_the_password_of_a_proxy_is_never_printed(
    endpoints: Endpoints, client: Callable[[str], None], scheme: str, answer: bytes
) -> None:
    path = write(endpoints.server(), proxy=f"{scheme}://me:s3cret@127.0.0.1:{endpoints.answering(answer)}")
    with pytest.raises(clients.ERRORS) as caught:
        client(path)
    printed = f"{caught.value!r} {traceback.format_exception(caught.value)} {kubeconfig.find(path)}"
    assert "s3cret" not in printed
    assert base64.b64encode(b"me:s3cret").decode() not in printed


def test_a_failed_handshake_is_named(endpoints: Endpoints) -> None:
    with pytest.raises(CommandError, match="TLS handshake failed"):
        clients.command(write(endpoints.answering(b"HTTP/1.1 400 Plain\r\n\r\n")))


@pytest.mark.parametrize(
    ("host", "no_proxy", "direct"),
    [
        ("10.96.0.1", "a.test, 10.96.0.0/12", True),
        ("10.112.0.1", "10.96.0.0/12", False),
        ("[fd00::1]:6443", "fd00::/64", True),
        ("[fd00::1]:6443", "[fd00::1]:6443", True),
        ("[::1]", "", True),
        ("localhost:6443", "", True),
        ("api.a.test", "a.test:443", True),
        ("api.a.test", "*.a.test", True),
        ("a.test", "*.a.test", False),
    ],
)
def test_no_proxy(host: str, no_proxy: str, direct: bool) -> None:
    found = addresses.proxy(f"https://{host}", None, {"HTTPS_PROXY": "proxy.test", "no_proxy": no_proxy})
    assert found == ("" if direct else "http://proxy.test:80")


def test_a_password_in_the_url_of_the_server_is_refused() -> None:
    with pytest.raises(kubeconfig.AccessError, match="user in the URL"):
        addresses.server("https://me:s3cret@127.0.0.1")


def test_a_command_obeys_retry_after(endpoints: Endpoints) -> None:
    endpoints.statuses = [429, 503]
    clients.command(write(endpoints.server()))
    assert len(endpoints.arrived) == 3


@pytest.mark.parametrize(
    ("kind", "status", "attempts"),
    [(CommandClient, 429, 11), (CommandClient, 403, 1), (CommandClient, 503, 1), (Client, 429, 1)],
)
async def test_attempts_of_a_write(
    endpoints: Endpoints, kind: type[Client], status: int, attempts: int
) -> None:
    endpoints.statuses = [status] * 20
    async with kind(Login(write(endpoints.server()))) as client:
        with pytest.raises((ApiError, NoAnswerError), match=str(status)):
            await client.request("POST", "/claims", body={})
    assert len(endpoints.arrived) == attempts


@pytest.mark.parametrize(("left", "low", "high"), [(300, 2, 300), (9000, 600, 600), (-300, 1, 1)])
def test_credentials_of_a_plugin_expire(endpoints: Endpoints, left: int, low: int, high: int) -> None:
    stamp = (datetime.now(UTC) + timedelta(seconds=left)).isoformat()
    assert (
        low <= kubeconfig.find(write(endpoints.server(), plugin(expirationTimestamp=stamp))).lifetime <= high
    )


async def test_a_command_logs_in_before_its_deadline_starts(endpoints: Endpoints) -> None:
    async with CommandClient(Login(write(endpoints.server(), plugin("exit 7"))), timeout=1e-9) as client:
        with pytest.raises(kubeconfig.AccessError, match="exit code 7"):
            await client.request("GET", "/version")


async def test_a_login_outlasts_the_request_that_began_it(endpoints: Endpoints) -> None:
    slow = plugin("echo run >> runs; until [ -e done ]; do sleep 0.05; done")
    async with Client(Login(write(endpoints.server(), slow))) as client:
        with pytest.raises(NoAnswerError):
            await client.request("GET", "/version", within=0.01)
        Path("done").touch()  # noqa: ASYNC240
        await client.request("GET", "/version")
    assert (tokens(endpoints), Path("runs").read_text()) == (["issued"], "run\n")  # noqa: ASYNC240


async def test_a_failed_login_that_no_request_awaits_logs_nothing(tmp_path: Path) -> None:
    logged: list[str] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context["message"]))
    request = asyncio.create_task(Login(str(tmp_path / "absent")).credentials())
    await asyncio.sleep(0)
    request.cancel()
    await asyncio.wait(asyncio.all_tasks() - {asyncio.current_task()})
    del request
    await asyncio.sleep(0)
    gc.collect()
    assert logged == []


@pytest.mark.parametrize(
    ("package", "form"), [("sharing_affinity.process", "text"), ("affinity_driver", "console")]
)
def test_logged_tracebacks_show_no_variables(package: str, form: str) -> None:
    program = f"""
import structlog, sys
from {package} import logs
def fail(token): raise ValueError
logs.configure("{form}")
try: fail(sys.argv[1])
except ValueError: structlog.get_logger().exception("failed")
"""
    logged = subprocess.run([sys.executable, "-c", program, "hunter2"], capture_output=True, text=True).stderr
    assert "ValueError" in logged
    assert "hunter2" not in logged
