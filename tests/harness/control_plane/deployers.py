"""The tools that install and delete our manifests. `delete` returns the refusals, or an empty text."""

import os
import subprocess

import yaml

from e2e import build, helm, versions
from e2e.errors import ApiError, ClusterError
from e2e.product import ROOT
from harness.builders.rendered import by_key
from harness.control_plane import rights
from harness.control_plane.operator import APPLY, SYSTEM


class Kubectl:
    def __init__(self, cluster, folder):
        self.cluster, self.folder = cluster, folder
        self.objects = rights.everything(cluster, folder)

    def install(self):
        self.cluster.kubectl(*APPLY, "--force-conflicts", "-k", str(self.folder))

    def delete(self):
        try:
            self.cluster.kubectl("delete", "--wait=false", "--ignore-not-found", "-k", str(self.folder))
        except ClusterError as error:
            return str(error)
        return ""


class _Requests(Kubectl):
    def send(self, objects):
        """Delete objects, and go on after refusals. Policies go first, which is the worst order."""
        refusals = ""
        for one in sorted(objects, key=lambda one: "AdmissionPolicy" not in one["kind"]):
            try:
                self.cluster.request("DELETE", self.cluster.api.resource_path(one))
            except ApiError as error:
                refusals += "" if error.status == 404 else error.message
        return refusals


class ArgoCdOrder(_Requests):
    """Deletes the highest sync wave first, and begins a wave only when the one before is gone."""

    def delete(self):
        waves = {}
        for one in self.objects.values():
            waves.setdefault(int(_annotation(one, "argocd.argoproj.io/sync-wave") or 0), []).append(one)
        return next(filter(None, (self.send(waves[wave]) for wave in sorted(waves, reverse=True))), "")


class FluxOrder(_Requests):
    """Deletes policies before Deployments and roles, and spares the objects that turn pruning off."""

    def delete(self):
        prune = "kustomize.toolkit.fluxcd.io/prune"
        return self.send(one for one in self.objects.values() if _annotation(one, prune) != "disabled")


class Flux(Kubectl):
    """Flux's own library. The first use builds its program."""

    def install(self):
        assert self._run("apply") == ""

    def delete(self):
        return self._run("delete")

    def _run(self, command):
        (folder,) = build.ensure(versions.FLUX)
        manifests = yaml.safe_dump_all(self.objects.values())
        return _problem([folder / "flux", self.cluster.kubeconfig, command], input=manifests)


class Helm:
    FEATURES = "operator.repack", "autoscaling.enabled", "extendedResources.enabled", "podWebhook.enabled"

    def __init__(self, cluster, folder):
        self.cluster = cluster
        self._env = os.environ | {f"HELM_{name}_HOME": str(folder) for name in ("CACHE", "CONFIG", "DATA")}
        self._chart = ROOT / "charts/sharing-affinity", *(f"--set={name}=true" for name in self.FEATURES)
        command = self._command("template", *self._chart, "--kube-version=1.37.0", "--no-hooks")
        self.objects = by_key(subprocess.check_output(command, env=self._env, text=True, timeout=120))

    def install(self):
        self.cluster.kubectl("delete", "-k", str(ROOT / "crds"))
        assert _problem(self._command("install", *self._chart, "--create-namespace"), env=self._env) == ""

    def delete(self):
        return _problem(self._command("uninstall"), env=self._env)

    def _command(self, verb, *words):
        where = f"--kubeconfig={self.cluster.kubeconfig}", f"--namespace={SYSTEM}"
        return [helm.program(), verb, "sharing-affinity", *words, *where]


def _annotation(manifest, key):
    return manifest["metadata"].get("annotations", {}).get(key)


def _problem(command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, **options)
    return f"exit {done.returncode}: {done.stderr}" if done.returncode else ""
