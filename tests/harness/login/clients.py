"""Each way in which this project sends a request, and kubeconfigs to send it with."""

import argparse
import asyncio
from pathlib import Path
from typing import Any

import aiohttp

from affinity_driver import kube
from sharing_affinity.cli._cluster import _access
from sharing_affinity.kube.client import AccessError
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.command_errors import CommandError
from sharing_affinity.runtime.app.kopf_app import Sessions

ERRORS = (CommandError, AccessError, kube.ApiError, aiohttp.ClientError)


def config(cluster: dict[str, Any], user: dict[str, Any] | None) -> dict[str, Any]:
    """Return a kubeconfig with one context."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "here",
        "contexts": [{"name": "here", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": user}],
    }


def command(kubeconfig: str | None, context: str | None = None) -> None:
    arguments = argparse.Namespace(kubeconfig=kubeconfig, context=context)
    _access.ask(arguments, lambda client: client.request("GET", "/version"))


def driver(kubeconfig: str | None, context: str | None = None) -> None:
    kube.KubeClient(kube.Login(Path(kubeconfig) if kubeconfig else None, context)).get("/version")


def kopf(kubeconfig: str | None, context: str | None = None) -> None:
    async def get() -> None:
        opened = await Sessions(Login(kubeconfig, context)).open()
        async with opened.aiohttp_session as session, session.get(f"{opened.server}/version") as answer:
            await answer.read()

    asyncio.run(get())


ALL = (command, driver, kopf)
