"""With the same kubeconfig, our clients arrive as kubectl does: as the same user, and by the same way."""

import base64
import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.login import certificates, clients
from harness.login.endpoints import Endpoints

from e2e import build, versions
from sharing_affinity.cli import make_parser
from sharing_affinity.cli._cluster import _access

pytestmark = pytest.mark.integration

Json = dict[str, Any]
V1 = "client.authentication.k8s.io/v1"
PLUGIN = """#!/bin/sh
printf %s "$KUBERNETES_EXEC_INFO" > "$HOME/plugin-input"
printf %s "$1$ANSWER"
exit ${CODE:-0}
"""


@dataclass(frozen=True)
class Case:
    """Changes to a kubeconfig with a token. In its strings, <port> and <proxy> are ports, <FILE> is the
    content of a file in base64, and <text FILE> its content within a JSON string.

    ``files`` turns the kubeconfig into the files of ``$KUBECONFIG``. ``certificate`` is that of the server.
    """

    cluster: Json = field(default_factory=dict)
    user: Json = field(default_factory=lambda: {"token": "secret"})
    certificate: str | None = "server"
    proxy: str = "http"
    environment: dict[str, str] = field(default_factory=dict)
    files: Callable[[Json], dict[str, Json | bytes]] = lambda config: {"config": config}
    flag: str | None = None
    context: str | None = None


def plugin(status: Json | None = None, version: str = V1, **fields: Any) -> Json:
    answer = {"apiVersion": version, "kind": "ExecCredential", "status": status or {"token": "issued"}}
    usual = {"apiVersion": version, "command": "./plugin", "interactiveMode": "IfAvailable"}
    return {"exec": {**usual, "args": [json.dumps(answer)], **fields}}


def oidc(expires: int) -> Json:
    claims = base64.urlsafe_b64encode(json.dumps({"exp": expires}).encode()).decode().rstrip("=")
    config = {"idp-issuer-url": "https://127.0.0.1:<port>", "client-id": "c", "id-token": f"e30.{claims}.e30"}
    return {"auth-provider": {"name": "oidc", "config": config}}


def second_user(config: Json) -> Json:
    return {
        **config,
        "current-context": "there",
        "contexts": [{"name": "there", "context": {"cluster": "c", "user": "v"}}],
        "users": [{"name": name, "user": {"token": "second"}} for name in ("u", "v")],
    }


def user_apart(config: Json) -> dict[str, Json | bytes]:
    return {"config": {**config, "users": None}, "users/config": {"users": config["users"]}}


def saved(text: Callable[[str], bytes]) -> Case:
    return Case(files=lambda config: {"config": text(yaml.safe_dump(config))})


CA = "certificate-authority"
ALICE = {"client-certificate": "alice.crt", "client-key": "alice.key"}
ISSUED = {"clientCertificateData": "<text alice.crt>", "clientKeyData": "<text alice.key>"}
AS = {"token": "secret", "as": "reader"}
NAMED = {"tls-server-name": "api.test"}
PROXY = "http://127.0.0.1:<proxy>"
SOCKS = "socks5://127.0.0.1:<proxy>"
# On loopback, but only the name in lower case is exempt from $HTTPS_PROXY.
REMOTE = {"server": "https://LocalHost:<port>"}
EXTENSION = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}

ACCEPTED = {
    "token": Case(),
    "token file": Case(user={"tokenFile": "token"}),
    "token file and token": Case(user={"tokenFile": "token", "token": "old"}),
    "missing token file and token": Case(user={"tokenFile": "absent", "token": "old"}),
    "password": Case(user={"username": "jörg", "password": "p:€"}),
    "user name alone": Case(user={"username": "u"}),
    "certificate files": Case(user=ALICE),
    "inline certificate": Case(
        user={"client-certificate-data": "<alice.crt>", "client-key-data": "<alice.key>"}
    ),
    "certificate and token": Case(user={**ALICE, "token": "secret"}),
    "key without certificate": Case(user={"client-key": "alice.key", "token": "secret"}),
    "null fields": Case(user={**ALICE, "exec": None, "auth-provider": None, "client-key-data": None}),
    "empty fields": Case(user={**ALICE, "token": "", "as-groups": [], "as-user-extra": {}}),
    "oidc": Case(user=oidc(2**33)),
    "oidc and token": Case(user={**oidc(2**33), "token": "secret"}),
    "as": Case(user=AS),
    "as with groups and uid": Case(user={**AS, "as-groups": ["a", "b,c"], "as-uid": "7"}),
    "as with extras": Case(user={**AS, "as-user-extra": {"example.com/a b": ["one", "two"]}}),
    "as beyond ASCII": Case(user={**AS, "as": "jörg-李"}),
    "as with plugin": Case(user={**plugin(), "as": "reader"}),
    "plugin": Case(user=plugin()),
    "plugin v1beta1": Case(user=plugin(version=f"{V1}beta1", interactiveMode=None, env=None)),
    "plugin in PATH": Case(user=plugin(command="plugin")),
    "plugin beside a relative flag": Case(user=plugin(), flag="config", environment={"PATH": "/bin"}),
    "plugin with variables": Case(
        user=plugin(args=None, env=[{"name": "ANSWER", "value": plugin()["exec"]["args"][0]}])
    ),
    "plugin with certificate": Case(user=plugin(ISSUED)),
    "plugin with certificate and token": Case(user=plugin({**ISSUED, "token": "issued"})),
    "plugin with null certificate": Case(user=plugin({**dict.fromkeys(ISSUED), "token": "issued"})),
    "plugin with expiry": Case(
        user=plugin({"token": "t", "expirationTimestamp": "2200-01-01T00:00:00.123456789Z"})
    ),
    "plugin with cluster info": Case(
        {**NAMED, "extensions": [EXTENSION]}, plugin(provideClusterInfo=True), "named"
    ),
    "token before plugin": Case(user={**plugin(), "token": "secret"}),
    "certificate before plugin": Case(user={**plugin(), **ALICE}),
    "inline authority": Case({CA: None, f"{CA}-data": "<ca.crt>"}),
    "authority of the system": Case({CA: None}, environment={"SSL_CERT_FILE": "ca.crt"}),
    "bundle with comments": Case({CA: "bundle.crt"}),
    "intermediate authority": Case({CA: "middle-ca.crt"}, certificate="below-middle"),
    "authority without key identifiers": Case({CA: "eks-ca.crt"}, certificate="eks"),
    "authority without key usage": Case({CA: "microk8s-ca.crt"}, certificate="microk8s"),
    "no verification": Case({CA: None, "insecure-skip-tls-verify": True}, certificate="expired"),
    "server name": Case(NAMED, certificate="named"),
    "server with path": Case({"server": "https://127.0.0.1:<port>/k8s/clusters/c-1/"}),
    "server without TLS": Case({"server": "http://127.0.0.1:<port>"}, AS, None),
    "server without scheme": Case({"server": "127.0.0.1:<port>"}, certificate=None),
    "proxy": Case({"proxy-url": PROXY}),
    "proxy with password": Case({"proxy-url": "http://me:s%40cret@127.0.0.1:<proxy>"}),
    "proxy with TLS": Case({"proxy-url": "https://127.0.0.1:<proxy>"}, proxy="https"),
    "proxy and server name": Case({"proxy-url": PROXY, **NAMED}, certificate="named"),
    "proxy despite NO_PROXY": Case({"proxy-url": PROXY}, environment={"NO_PROXY": "*"}),
    "socks": Case({"proxy-url": SOCKS, "server": "https://localhost:<port>"}, proxy="socks5"),
    "socks with password": Case({"proxy-url": "socks5://me:s%40cret@127.0.0.1:<proxy>"}, proxy="socks5"),
    "socks and server name": Case({"proxy-url": SOCKS, **NAMED}, ALICE, "named", "socks5"),
    "HTTPS_PROXY": Case(REMOTE, environment={"HTTPS_PROXY": PROXY}),
    "https_proxy without scheme": Case(REMOTE, environment={"https_proxy": "127.0.0.1:<proxy>"}),
    "HTTPS_PROXY and loopback": Case(environment={"HTTPS_PROXY": PROXY}),
    "other proxy variables": Case(REMOTE, environment={"HTTP_PROXY": PROXY, "ALL_PROXY": PROXY}),
    **{
        f"NO_PROXY={rule}": Case(REMOTE, environment={"HTTPS_PROXY": PROXY, "NO_PROXY": rule})
        for rule in ("*", "a, localhost", "localhost:<port>", "localhost:1", ".localhost", "host")
    },
    "file in home": Case(
        {CA: "../ca.crt"}, files=lambda c: {".kube/config": c}, environment={"KUBECONFIG": ""}
    ),
    "flag before variable": Case(files=lambda c: {"a": second_user(c), "b": c}, flag="b"),
    "first file wins": Case(files=lambda c: {"a": c, "b": second_user(c)}),
    "context flag": Case(files=lambda c: {"a": c, "b": second_user(c)}, context="there"),
    "empty current context": Case(files=lambda c: {"a": {**c, "current-context": ""}, "b": second_user(c)}),
    "empty files": Case(files=lambda c: {"a": b"", "b": c, "c": b"# nothing\n"}),
    "missing file": Case(environment={"KUBECONFIG": "absent::config"}),
    "user in another folder": Case(
        user={name: f"../{file}" for name, file in ALICE.items()}, files=user_apart
    ),
    "plugin in another folder": Case(user=plugin(command="../plugin"), files=user_apart),
    "JSON with tabs": saved(lambda text: json.dumps(yaml.safe_load(text), indent="\t").encode()),
    "BOM and CRLF": saved(lambda text: text.replace("\n", "\r\n").encode("utf-8-sig")),
    "UTF-16": saved(lambda text: text.encode("utf-16")),
    "two documents": saved(lambda text: f"---\n{text}---\n".encode()),
    "date as name": saved(lambda text: text.replace("here", "2026-01-02").encode()),
}

REFUSED = {
    "wrong authority": (Case({CA: "other-ca.crt"}), "certificate verify failed"),
    "wrong authority behind socks": (
        Case({CA: "other-ca.crt", "proxy-url": SOCKS}, proxy="socks5"),
        "certificate verify failed",
    ),
    "wrong name": (Case(certificate="named"), "mismatch"),
    "wrong server name": (Case(NAMED), "api.test"),
    "common name only": (Case({"tls-server-name": "nameless"}, certificate="nameless"), "mismatch"),
    "expired certificate": (Case(certificate="expired"), "has expired"),
    "authority without certificate": (Case({CA: "token"}), CA),
    "two authorities": (Case({f"{CA}-data": "<ca.crt>"}), "cannot be used together"),
    "authority and no verification": (Case({"insecure-skip-tls-verify": True}), "cannot be used together"),
    "false as string": (Case({CA: None, "insecure-skip-tls-verify": "false"}), "must be true or false"),
    "certificate without key": (Case(user={"client-certificate": "alice.crt"}), "client-key"),
    "encrypted key": (Case(user={**ALICE, "client-key": "encrypted.key"}), "encrypted key"),
    "missing token file": (Case(user={"tokenFile": "absent"}), "cannot read .*absent"),
    "empty token file": (Case(user={"tokenFile": os.devnull}), "is empty"),
    "token and password": (Case(user={"token": "secret", "username": "u"}), "token and username"),
    "token in two lines": (Case(user={"token": "secret\nmore"}), "line break"),
    "token as number": (Case(user={"token": 123}), r"users\[0\].user.token must be a string"),
    "groups without user": (Case(user={"token": "secret", "as-groups": ["a"]}), "as-groups needs"),
    "groups as string": (Case(user={**AS, "as-groups": "a"}), "as-groups must be a list"),
    "gcp": (Case(user={"auth-provider": {"name": "gcp"}}), "auth-provider gcp is not supported"),
    "expired oidc": (Case(user=oidc(1)), "auth-provider oidc.*expired"),
    "empty plugin": (Case(user={"exec": {}}), "exec has no command"),
    "failing plugin": (Case(user=plugin(), environment={"CODE": "7"}), "exit code 7"),
    "missing plugin": (Case(user=plugin(command="./absent", installHint="Install it")), "Install it"),
    "plugin without credentials": (Case(user=plugin({"token": ""})), "must have a token"),
    "plugin of another version": (Case(user=plugin(apiVersion=f"{V1}beta1")), "apiVersion must be"),
    "plugin v1alpha1": (Case(user=plugin(version=f"{V1}alpha1")), 'v1alpha1" is not supported'),
    "plugin without terminal": (Case(user=plugin(interactiveMode="Always")), "not a terminal"),
    "socks4": (Case({"proxy-url": "socks4://me:secret@127.0.0.1:<proxy>"}), '"socks4" is not supported'),
    "broken proxy URL": (Case({"proxy-url": "http://me:secret/@127.0.0.1:<proxy>"}), "not a valid URL"),
    "unknown context": (Case(context="absent"), 'no context "absent"'),
    "user twice": (Case(files=lambda c: {"a": {**c, "users": c["users"] * 2}}), "more than one user"),
    "broken YAML": (saved(lambda text: text.replace("secret", "secret: [").encode()), "YAML in line"),
}


@pytest.fixture(scope="module")
def material(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("material")
    certificates.write(folder)
    bundle = "".join(f"# Főtanúsítvány\n{(folder / name).read_text()}" for name in ("other-ca.crt", "ca.crt"))
    (folder / "bundle.crt").write_text(bundle)
    (folder / "token").write_text("from-file\n")
    (folder / "plugin").write_text(PLUGIN)
    (folder / "plugin").chmod(0o755)
    return folder


@pytest.fixture(scope="module")
def kubectl() -> Callable[..., subprocess.CompletedProcess[str]]:
    (binaries,) = build.ensure(versions.kubernetes(versions.DEFAULT_MINOR))

    def run(case: Case, *more: str) -> subprocess.CompletedProcess[str]:
        flags = [f"--kubeconfig={case.flag or ''}", f"--context={case.context or ''}", *more]
        # `get --raw` would drop the path of the server's URL.
        return subprocess.run(
            [binaries / "kubectl", "version", *flags], input="", capture_output=True, text=True, timeout=60
        )

    return run


@pytest.fixture
def endpoints(
    case: Case, material: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Endpoints]:
    """Running endpoints, with the files and the environment of the case."""
    monkeypatch.chdir(shutil.copytree(material, tmp_path, dirs_exist_ok=True))
    monkeypatch.setattr("sys.stdin", None)
    with Endpoints(material) as running:
        ports = {"port": running.server(case.certificate), "proxy": running.proxy(case.proxy)}

        def value(match: re.Match[str]) -> str:
            if match[2] in ports:
                return str(ports[match[2]])
            text = Path(match[2]).read_text()
            return text.replace("\n", r"\\n") if match[1] else base64.b64encode(text.encode()).decode()

        def filled(content: Json) -> Json:
            return json.loads(re.sub(r"<(text )?([\w.]+)>", value, json.dumps(content)))

        cluster = {"server": "https://127.0.0.1:<port>", CA: "ca.crt", **case.cluster}
        files = case.files(filled(clients.config(cluster, case.user)))
        for name, content in files.items():
            Path(name).parent.mkdir(exist_ok=True)
            Path(name).write_bytes(
                content if isinstance(content, bytes) else yaml.safe_dump(content).encode()
            )
        for name in [name for name in os.environ if re.search("_PROXY$|^KUBE", name.upper())]:
            monkeypatch.delenv(name)
        usual = {"HOME": str(tmp_path), "PATH": str(tmp_path), "KUBECONFIG": ":".join(files)}
        for name, text in (usual | filled(case.environment)).items():
            monkeypatch.setenv(name, text)
        yield running


def take_record(endpoints: Endpoints) -> Json:
    file = Path("plugin-input")
    record = {
        "request": endpoints.arrived[-1],
        "tunnels": set(endpoints.tunnels),
        "plugin input": json.loads(file.read_text()) if file.exists() else None,
    }
    file.unlink(missing_ok=True)
    endpoints.arrived.clear()
    endpoints.tunnels.clear()
    return record


@pytest.mark.filterwarnings("ignore::urllib3.exceptions.InsecureRequestWarning")
@pytest.mark.parametrize("case", ACCEPTED.values(), ids=list(ACCEPTED))
def test_clients_reach_the_server_with_the_same_identity_and_route_as_kubectl(
    case: Case, kubectl: Any, endpoints: Endpoints
) -> None:
    run = kubectl(case)
    assert endpoints.arrived, run.stderr
    expected = take_record(endpoints)

    for client in clients.ALL:
        client(case.flag, case.context)
        assert take_record(endpoints) == expected, client.__name__


@pytest.mark.parametrize(
    "flags",
    ["--as=jörg", "--as=u --as-group=a,b --as-group=c --as-uid=1", "--as-group=c", "--as-uid=1", "--as="],
)
@pytest.mark.parametrize("case", [Case(), ACCEPTED["as with groups and uid"]], ids=["token", "as"])
def test_flags_impersonate_as_in_kubectl(case: Case, flags: str, kubectl: Any, endpoints: Endpoints) -> None:
    def send() -> None:
        args = make_parser()[0].parse_args(["doctor", *flags.split()])
        _access.ask(args, lambda client: client.request("GET", "/version"))

    kubectl(case, *flags.split())
    if endpoints.arrived:
        expected = take_record(endpoints)
        send()
        assert take_record(endpoints) == expected
    else:
        with pytest.raises(clients.ERRORS, match="need --as"):
            send()


@pytest.mark.parametrize(("case", "message"), REFUSED.values(), ids=list(REFUSED))
def test_clients_refuse_the_kubeconfigs_that_kubectl_refuses(
    case: Case, message: str, kubectl: Any, endpoints: Endpoints
) -> None:
    assert kubectl(case).returncode
    assert not endpoints.arrived

    for client in clients.ALL:
        with pytest.raises(clients.ERRORS, match=message) as refusal:
            client(case.flag, case.context)
        assert "secret" not in str(refusal.value)
        assert not endpoints.arrived
