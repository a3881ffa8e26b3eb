"""The manual's commands with Helm 3 and today's chart. test_upgrade.py starts from the last release."""

import os
import subprocess

from compatibility import manual
from harness.builders.rendered import by_key
from harness.machines import conda
from harness.manual.transcripts import File, Script, sections, steps

from e2e import helm
from e2e.product import NAMESPACE, ROOT

INSTALL = f"""
kubectl delete -k crds
helm install sharing-affinity charts/sharing-affinity -n {NAMESPACE} --create-namespace \
  --set webhook.replicas=1 --set-string image.tag=old
"""


def test_both_versions_render_the_same(tmp_path):
    page = list(steps(sections((ROOT / "docs/reference/installation.md").read_text())["Platforms"]))
    (tmp_path / "charts").symlink_to(ROOT / "charts")
    for file in (step for step in page if isinstance(step, File)):
        (tmp_path / file.name).write_text(file.text)
    scripts = [step.text for step in page if isinstance(step, Script) and "helm template" in step.text]
    assert scripts

    def rendered(program, script):
        environment = {"PATH": f"{program.parent}:{os.defpath}", "HOME": str(tmp_path)}
        command = script[script.index("helm template") :]
        subprocess.run(["sh", "-ec", command], cwd=tmp_path, env=environment, check=True)
        return by_key((tmp_path / "install.yaml").read_text())

    for script in scripts:
        assert rendered(conda.helm_3(), script) == rendered(helm.program(), script) != {}


def test_helm_4_upgrades_and_rolls_back_what_helm_3_has_installed(own_control_plane):
    def webhook():
        path = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/sharing-affinity-webhook"
        spec = own_control_plane.request("GET", path)["spec"]
        return spec["replicas"], spec["template"]["spec"]["containers"][0]["image"].rpartition(":")[2]

    manual.run(own_control_plane, INSTALL, programs=[conda.helm_3()])
    upgrade, rollback = manual.steps("Upgrade the operator")[-1], manual.steps("Undo")[2]
    for script, tag in ((upgrade, "new"), (rollback, "old"), (upgrade, "new")):
        script = script.replace(" --wait", "")  # no pod runs without nodes
        manual.run(own_control_plane, script, programs=[helm.program()], REGISTRY="example.com", TAG="new")
        assert webhook() == (1, tag)
