"""Access to the API server: every problem gets a precise error."""

import json
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

from affinity_driver import cli
from affinity_driver.kube import AccessError, ApiError, KubeClient, Login

TLS = {"server": "https://127.0.0.1:1"}
PAIR = {"client-certificate-data": "aGVsbG8="}


@pytest.mark.parametrize(
    ("cluster", "user", "expected"),
    [
        ({}, {}, "has no server"),
        ({"server": None}, {}, "has no server"),
        ("c", {}, "is not a valid kubeconfig"),
        ({**TLS, "certificate-authority": "absent.crt"}, {}, "No such file"),
        ({**TLS, "certificate-authority-data": "a"}, {}, "is not a valid kubeconfig"),
        ({**TLS, "certificate-authority-data": "aGVsbG8="}, {}, "certificates of the kubeconfig cannot"),
        (TLS, {"client-certificate": "absent.crt", "client-key": "absent.key"}, "No such file"),
        (TLS, PAIR, "certificates of the kubeconfig cannot be used"),
        (TLS, {**PAIR, "client-key-data": "aGVsbG8="}, "certificates of the kubeconfig cannot be used"),
    ],
)
def test_an_unusable_kubeconfig_is_no_access(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], cluster: Any, user: Any, expected: str
) -> None:
    path = tmp_path / "kubeconfig"
    content = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
    }
    path.write_text(json.dumps(content))
    assert cli.main(["run", "--node-name=n", f"--kubeconfig={path}"]) == 3
    assert expected in capsys.readouterr().err


def test_a_binary_kubeconfig(tmp_path: Path) -> None:
    path = tmp_path / "kubeconfig"
    path.write_bytes(b"\x80\xfe")
    with pytest.raises(AccessError, match="is not a valid kubeconfig"):
        KubeClient(Login(path))


def test_a_kubeconfig_user_without_credentials() -> None:
    assert anonymous("http://127.0.0.1:1").blocking_credentials().authorization == ""


def anonymous(server: str) -> Login:
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(
            "{current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}], "
            f"clusters: [{{name: c, cluster: {{server: '{server}'}}}}], users: [{{name: u, user: null}}]}}"
        )
        file.flush()
        login = Login(Path(file.name))
        login.blocking_credentials()  # while the file exists
        return login


@contextmanager
def answering(answer: bytes) -> Iterator[KubeClient]:
    """A client of something that gives this answer to every GET."""

    class Page(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(answer)

        def log_message(self, format: str, *arguments: object) -> None:  # noqa: A002
            """Nothing."""

    with HTTPServer(("127.0.0.1", 0), Page) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield KubeClient(anonymous(f"http://127.0.0.1:{server.server_port}"))
        server.shutdown()


def test_an_answer_that_is_not_json() -> None:
    """Something else listens there, a proxy's page for one."""
    with answering(b"<html>") as api, pytest.raises(ApiError, match="not JSON") as refused:
        api.get("/api/v1/nodes/n")
    assert refused.value.code == 0


def test_a_list_with_deeply_nested_parameters() -> None:
    """The API server stores parameters of five thousand levels, and bytes that are not UTF-8."""
    deep = b"[" * 5000 + b"]" * 5000
    with answering(
        b'{"items": [{"name": "a"}, {"deep": ' + deep + b', "odd": "\xff"}, {"name": "b"}]}'
    ) as api:
        first, odd, last = api.list("/claims", {})["items"]
    assert (first, odd["odd"], last) == ({"name": "a"}, "\ufffd", {"name": "b"})
