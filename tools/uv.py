"""Obtain the uv that `uv.lock` pins, and run it with the user's settings for pip.

This module uses only the standard library: it runs before `.venv` exists, on a Python that may have no pip.
"""

import configparser
import contextlib
import hashlib
import html
import http.client
import io
import netrc
import os
import platform
import re
import shutil
import ssl
import subprocess
import sys
import time
import tomllib
import urllib.error
import urllib.parse
import urllib.request
import zipfile
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
CACHE = ROOT / ".cache"
PYPI = "https://pypi.org/simple"
#: Settings of pip, which uv does not read, and the variables that uv reads instead.
FROM_PIP = (
    ("index-url", "UV_INDEX_URL"),
    ("extra-index-url", "UV_EXTRA_INDEX_URL"),
    ("trusted-host", "UV_INSECURE_HOST"),
    ("proxy", "HTTPS_PROXY"),
    ("proxy", "HTTP_PROXY"),
    ("client-cert", "SSL_CLIENT_CERT"),
)
INDEXES = ("UV_DEFAULT_INDEX", "UV_INDEX_URL", "UV_INDEX", "UV_EXTRA_INDEX_URL", "UV_FIND_LINKS")
ADVICE = "Behind a proxy set HTTPS_PROXY, for a mirror PIP_INDEX_URL, for a private authority PIP_CERT."


class SetupError(Exception):
    """The set-up failed; the text says what to change."""


def run(*arguments: str | Path, stdin: str = "", env: Mapping[str, str] | None = None) -> str:
    """Run uv in the repository and return its output. Its progress and errors go to the terminal."""
    command = [find(), *arguments]
    done = subprocess.run(
        command, cwd=ROOT, env=env or environment(), input=stdin, stdout=subprocess.PIPE, text=True
    )
    if done.returncode:
        raise SetupError(f"uv {arguments[0]} failed, see above.")
    return done.stdout


def export(*selection: str, project: Path = ROOT) -> str:
    """Return the locked versions and hashes of some extras and groups, as a requirements file."""
    flags = (
        "--quiet",
        "--frozen",
        "--no-default-groups",
        "--no-emit-project",
        "--no-header",
        "--no-annotate",
    )
    return run("export", *flags, "--python", sys.executable, "--project", project, *selection)


def install(requirements: str, *flags: str | Path, python: str | Path = sys.executable) -> None:
    """Install exported wheels. `uv sync` would fetch the addresses in the lock file, and ignore a mirror."""
    if _pip_settings().get("no-index", "").lower() in ("1", "true", "yes", "on"):
        flags = (*flags, "--no-index")
    checked = ("--no-deps", "--require-hashes", "--only-binary=:all:")
    try:
        run("pip", "install", "--quiet", "--python", python, *checked, *flags, "-r", "-", stdin=requirements)
    except SetupError as error:
        raise SetupError(
            f"{error} {ADVICE} If this Python has no wheels, name another: make PYTHON=python3.11"
        ) from None


def lock(*arguments: str) -> None:
    """Update `uv.lock`. The file records its index, so this asks PyPI whatever the user has configured."""
    env = {name: value for name, value in environment().items() if name not in INDEXES}
    run("lock", "--no-config", "--python", sys.executable, *arguments, env=env)


def environment() -> dict[str, str]:
    """Return this process's environment with pip's settings added. Variables of uv take precedence."""
    pip = _pip_settings()
    env = {variable: " ".join(pip[name].split()) for name, variable in FROM_PIP if pip.get(name)}
    # pip ignores a folder that does not exist; uv fails.
    links = [os.path.expanduser(link) for link in pip.get("find-links", "").split()]  # noqa: PTH111
    if links := [link for link in links if "://" in link or Path(link).exists()]:
        env["UV_FIND_LINKS"] = ",".join(links)
    # Like pip, look in every index. The hashes decide which file is accepted.
    env |= {"UV_INDEX_STRATEGY": "unsafe-first-match", "UV_SYSTEM_CERTS": "1", "UV_HTTP_TIMEOUT": "180"}
    env |= os.environ
    if authorities := pip.get("cert") or env.get("REQUESTS_CA_BUNDLE"):
        env["SSL_CERT_DIR" if Path(authorities).is_dir() else "SSL_CERT_FILE"] = authorities
    return env


def _pip_settings() -> dict[str, str]:
    user = os.environ.get("XDG_CONFIG_HOME") or "~/.config"
    named = os.environ.get("PIP_CONFIG_FILE", "")
    files = ["/etc/xdg/pip/pip.conf", "/etc/pip.conf", "~/.pip/pip.conf", f"{user}/pip/pip.conf", named]
    parser = configparser.RawConfigParser()
    try:
        parser.read([] if named == os.devnull else map(os.path.expanduser, files))
    except configparser.Error as error:
        raise SetupError(f"cannot read the settings of pip: {error}") from None
    pairs = [pair for section in ("global", "install") if section in parser for pair in parser.items(section)]
    pairs += [(name[4:], value) for name, value in os.environ.items() if name.startswith("PIP_") and value]
    return {name.lower().replace("_", "-"): value for name, value in pairs}


def find() -> Path:
    """Return uv: from PATH if it has the pinned minor version and is not older, else from its wheel."""
    pin = _pin()
    program = CACHE / f"uv-{pin['version']}"
    if program.exists():
        return program
    if (on_path := shutil.which("uv")) is not None:
        said = subprocess.run([on_path, "--version"], capture_output=True, text=True).stdout
        have, want = ([int(n) for n in re.findall(r"\d+", text)[:3]] for text in (said, pin["version"]))
        if have[:2] == want[:2] and have >= want:
            return Path(on_path)
    wheel = _wheel_for_this_machine(pin)
    name = wheel["url"].rpartition("/")[2]
    content = _download(name)
    if f"sha256:{hashlib.sha256(content).hexdigest()}" != wheel["hash"]:
        raise SetupError(f"{name} differs from the hash in uv.lock. Check the index that served it.")
    CACHE.mkdir(exist_ok=True)
    partial = CACHE / f"{program.name}.{os.getpid()}"
    partial.write_bytes(zipfile.ZipFile(io.BytesIO(content)).read(f"{program.name}.data/scripts/uv"))
    partial.chmod(0o755)
    return partial.replace(program)


def _pin() -> Any:
    # Only its own table: parsing the whole file takes longer than most calls of uv.
    table = re.search(r'^name = "uv"\n.*?^]$', (ROOT / "uv.lock").read_text(), re.MULTILINE | re.DOTALL)
    if table is None:
        raise SetupError("uv.lock does not pin uv. Restore the file: git checkout uv.lock")
    return tomllib.loads(table[0])


def _wheel_for_this_machine(pin: Any) -> Any:
    system = "manylinux" if platform.libc_ver()[0] == "glibc" else "musllinux"
    tag = rf"{'macosx' if sys.platform == 'darwin' else system}[\d_]+{platform.machine()}\."
    for wheel in pin["wheels"]:
        if re.search(tag, wheel["url"]):
            return wheel
    raise SetupError(f"uv has no wheel for {platform.machine()}. Put uv {pin['version']} on PATH.")


def _download(name: str) -> bytes:
    env = environment()
    index = env.get("UV_DEFAULT_INDEX") or env.get("UV_INDEX_URL") or PYPI
    pages = [link for link in env.get("UV_FIND_LINKS", "").split(",") if link]
    pages += [f"{url.rstrip('/')}/uv/" for url in (index, *env.get("UV_EXTRA_INDEX_URL", "").split())]
    problem = "the index does not have it"
    for page in pages:
        try:
            if not page.startswith(("http://", "https://")):
                return Path(page.removeprefix("file://"), name).read_bytes()
            address, listing = _get(page, page, env)
            if link := re.search(rf"""href=["']([^"']*{re.escape(name)}[^"'#]*)""", listing.decode()):
                return _get(urllib.parse.urljoin(address, html.unescape(link[1])), page, env)[1]
            problem = "the index does not have it"
        except (OSError, ValueError, http.client.HTTPException) as error:
            problem = str(error)
    raise SetupError(f"cannot download {name}: {problem}. {ADVICE}")


def _get(url: str, index: str, env: Mapping[str, str], retries: int = 2) -> tuple[str, bytes]:
    """Return the final address and the content. The login of `index` is sent only to its own host."""
    parts, login = urllib.parse.urlsplit(url), urllib.parse.urlsplit(index)
    host = parts.netloc.rpartition("@")[2]
    request = urllib.request.Request(
        parts._replace(netloc=host).geturl(), headers={"Accept": "text/html,*/*"}
    )
    secret = ""
    with contextlib.suppress(OSError, netrc.NetrcParseError):
        if entry := netrc.netrc(env.get("NETRC")).authenticators(parts.hostname or ""):
            secret = f"{entry[0]}:{entry[2]}"
    if login.username and login.scheme == parts.scheme and login.netloc.endswith(f"@{host}"):
        secret = urllib.parse.unquote(f"{login.username}:{login.password or ''}")
    if secret:
        request.add_unredirected_header("Authorization", f"Basic {b64encode(secret.encode()).decode()}")
    context = ssl.create_default_context(cafile=env.get("SSL_CERT_FILE"), capath=env.get("SSL_CERT_DIR"))
    if {host, parts.hostname} & set(env.get("UV_INSECURE_HOST", "").split()):
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if env.get("SSL_CLIENT_CERT"):
        context.load_cert_chain(env["SSL_CLIENT_CERT"])
    proxy = env.get(f"{parts.scheme.upper()}_PROXY")
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({parts.scheme: proxy} if proxy else None),
        urllib.request.HTTPSHandler(context=context),
    )
    try:
        with opener.open(request, timeout=60) as response:
            return response.url, response.read()
    except (OSError, http.client.HTTPException) as error:
        if not retries or (isinstance(error, urllib.error.HTTPError) and error.code < 500):
            raise
    time.sleep(1)
    return _get(url, index, env, retries - 1)
