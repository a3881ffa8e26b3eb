"""The URLs of the server and of its proxy, by the rules of Go."""

import ipaddress
from collections.abc import Mapping
from typing import Final
from urllib.parse import SplitResult, urlsplit

from kubernetes.client.rest import should_bypass_proxies

from sharing_affinity.kubeconfig.credentials import KubeconfigError

_PORTS: Final = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}


def server(address: str) -> str:
    """Return the URL that the paths of requests are appended to. Raises `KubeconfigError`."""
    url = _parse(address, "the server of the kubeconfig", "http", "https")
    if "@" in url.netloc:
        raise KubeconfigError("a user in the URL of the server is not supported; set username and password")
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"


def proxy(server_url: str, configured: str | None, environment: Mapping[str, str]) -> str:
    """Return the URL of the proxy with its port, or an empty string. ``configured`` is ``proxy-url``, to
    which ``$NO_PROXY`` does not apply. Raises `KubeconfigError`."""

    def variable(name: str) -> str:
        return environment.get(name) or environment.get(name.lower(), "")

    target = urlsplit(server_url)
    name = f"{target.scheme.upper()}_PROXY"
    if configured:
        url = _parse(configured, "proxy-url", *_PORTS)
    elif variable(name) and not _is_loopback(target) and not _is_exempt(target, variable("NO_PROXY")):
        url = _parse(variable(name), f"${name}", *_PORTS)
    else:
        return ""
    # Go lets a SOCKS5 proxy resolve names under both schemes.
    return f"{'socks5h' if url.scheme == 'socks5' else url.scheme}://{_with_port(url)}"


def _parse(address: str, source: str, *schemes: str) -> SplitResult:
    # Messages leave the address out, because it can contain a password.
    try:
        url = urlsplit(address if "://" in address else f"http://{address}")
        valid = (url.hostname or "").encode("idna") and url.port != 0 and not {" ", "\\"} & set(url.netloc)
    except ValueError:
        valid = False
    if not valid:
        raise KubeconfigError(f"{source} is not a valid URL")
    if url.scheme not in schemes:
        raise KubeconfigError(f'{source}: scheme "{url.scheme}" is not supported; use {" or ".join(schemes)}')
    return url


def _with_port(url: SplitResult) -> str:
    return url.netloc if url.port else f"{url.netloc.rstrip(':')}:{_PORTS[url.scheme]}"


def _is_loopback(url: SplitResult) -> bool:
    try:
        return ipaddress.ip_address(url.hostname or "").is_loopback
    except ValueError:
        return url.netloc.partition(":")[0] == "localhost"  # in lower case only, as in Go


def _is_exempt(url: SplitResult, no_proxy: str) -> bool:
    # In Go, ".example.com" and "*.example.com" match subdomains only. The package matches the domain too.
    rules = (rule.strip().replace("*.", ".") for rule in no_proxy.lower().split(","))
    kept = ",".join(rule for rule in rules if rule.partition(":")[0] != f".{url.hostname}")
    return should_bypass_proxies(f"//{_with_port(url)}", kept)
