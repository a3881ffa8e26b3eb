"""Upgrades and rollbacks on a control plane without nodes, where the operator is a process."""

from compatibility import manual

from e2e import helm, local
from e2e.product import ROOT
from harness.control_plane.operator import ACCOUNT, SYSTEM, Site, running

HELM = f"sharing-affinity --namespace {SYSTEM} --force-conflicts"
UPGRADE = f"helm upgrade --install --create-namespace --take-ownership {HELM} charts/sharing-affinity"
ROLL_BACK = f"helm rollback {HELM}"
APPLY = "kubectl apply --server-side -k manifests/overlays/local"


class Installation:
    """Begins without the definitions, which a chart has to install. ``operators`` is an `ExitStack`."""

    def __init__(self, cluster, operators, *flags):
        self._cluster, self._operators, self._flags = cluster, operators, ("--fence-settle=1", *flags)
        cluster.kubectl("delete", "--ignore-not-found", "-k", str(ROOT / "crds"))

    def run(self, *scripts, checkout=ROOT, **variables):
        manual.run(self._cluster, *scripts, checkout=checkout, programs=[helm.program()], **variables)

    def change_to(self, tree, script):
        """Run a script in a checkout, and replace the operator by that checkout's."""
        self.run(script, checkout=tree)
        self._operators.close()
        kubeconfig = self._cluster.service_account_kubeconfig(SYSTEM, ACCOUNT)
        code = () if tree == ROOT else ("env", f"PYTHONPATH={tree}/operator")
        self._operators.enter_context(running(kubeconfig, *self._flags, wrapper=code))

    def site(self, namespace):
        self._cluster.kubectl("create", "namespace", namespace)
        local.wait_usable(self._cluster, namespace)
        return Site(self._cluster, namespace)
