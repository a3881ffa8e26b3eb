"""In a cluster, ``explain`` and Events name the cause of each first mistake of an administrator."""

from harness.control_plane.adopted import DRIVERS, is_ready
from harness.control_plane.operator import MERGE, command, eventually

FLAGS = ("--fence-settle=1", "--cool-down=2")


def test_explain_and_events_name_the_cause_of_each_typical_setup_mistake(operator, site):
    def explain(pod):
        return command(site.cluster.kubeconfig, "explain", "pod", pod, "-n", site.namespace).stdout

    def correct(kind):
        spec = {"sharingAffinity": [{"name": "subnet", "kind": kind, "field": "subnet"}]}
        site.cluster.request("PATCH", f"{DRIVERS}/{site.driver}", {"spec": spec}, content_type=MERGE)

    def until_told(pod, text):
        eventually(text, lambda: any(text in event["note"] for event in site.events(pod)), process=operator)

    exclusive = {"allowMultipleAllocations": False, "capacity": {}}
    site.publish(site.node("n1"), ["eth1"], extractors=None, fenced=False, **exclusive)
    site.declare({"name": "subnet", "expression": 'string(parameters.?subnet.orValue(""))'})
    # Without a fence, kube-scheduler would give the device to a pod that fits.
    site.run("nowhere", nodeSelector={"example.com/absent": "true"})
    assert "replace the expression with `field: subnet` (cluster administrator)" in explain("nowhere")

    correct("NICConfg")
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("first")
    until_told("first", 'another kind, "NICConfig"; if that is right, an administrator')
    assert 'did you mean "NICConfig"? (cluster administrator)' in explain("first")

    correct("NICConfig")
    site.until_bound("first")
    site.run("second")
    until_told("second", "is not shareable (no allowMultipleAllocations)")
