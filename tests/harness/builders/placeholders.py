"""Node groups and their placeholders, made without an operator."""

from e2e import local
from e2e.cluster import wait_for
from e2e.errors import ApiError
from e2e.product import MANIFESTS
from sharing_affinity.api import names
from sharing_affinity.api.sharing.node_groups import parse_node_group
from sharing_affinity.api.sharing.placeholders import NAMESPACE, Placeholders, Wish

COMPONENT = MANIFESTS / "components/autoscaling"
GROUPS = f"/apis/{names.API_VERSION}/{names.NODE_GROUP_PLURAL}"
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"


def node_group(name="nics", **spec):
    """A group. A field with the value ``None`` is left out."""
    usual = {
        "autoscaler": "Karpenter",
        "deviceClassNames": ["nic.example.com"],
        "nodeSelector": {"pool": name},
        "maxNodes": 10,
    }
    return {
        "apiVersion": names.API_VERSION,
        "kind": names.NODE_GROUP_KIND,
        "metadata": {"name": name},
        "spec": {field: value for field, value in (usual | spec).items() if value is not None},
    }


def pods_of(stored_group, **settings):
    """A keep pod and an ask pod of a group."""
    group, made = parse_node_group(stored_group), Placeholders(**settings)
    return made.keep_pod(group, "node-a"), made.ask_pod(group, 0, Wish(None, {"cpu": 500}))


def refusal(cluster, path, body, method="POST", **options):
    """Why the API server refuses a dry run, or an empty text."""
    try:
        cluster.request(method, f"{path}?dryRun=All&fieldValidation=Strict", body, **options)
    except ApiError as error:
        return str(error)
    return ""


def wait_guarded(cluster):
    """Wait until the namespace takes pods, and its policy is in force."""
    local.wait_usable(cluster, NAMESPACE)
    group = {**node_group(), "metadata": {"name": "probe", "uid": "1"}}
    pod, _ = pods_of(group, image="other")
    wait_for("the policy", lambda: "sharing-affinity-pause-pods" in refusal(cluster, PODS, pod))


def allow(cluster):
    cluster.kubectl("apply", "--server-side", "--force-conflicts", "-k", str(COMPONENT))
    wait_guarded(cluster)


def deployment(image, **container):
    """The Deployment of an autoscaler."""
    labels = {"app": "autoscaler"}
    pod = {"containers": [{"name": "main", "image": image, **container}]}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "autoscaler", "namespace": "kube-system"},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }
