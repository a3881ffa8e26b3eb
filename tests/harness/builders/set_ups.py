"""The manifests of a driver and its workloads, and the mistakes that people make in them."""

from copy import deepcopy

from harness.builders import objects as o
from harness.builders.apps import template, workload


class SetUp:
    """Has a Deployment and a template for each of the ``settings``, which are parameters and pod labels."""

    def __init__(self, spec, settings, name=o.DRIVER, namespace="default", node="node-a"):
        self.driver = o.affinity_driver(driver=name) | {"spec": deepcopy(spec)}
        self.device_class = o.device_class(name, selectors=[o.cel(f'device.driver == "{name}"')])
        devices = [o.device(f"dev{n}", fence=False) for n in range(len(settings) + 1)]
        self.slice = o.device_slice(devices, name, driver=name, nodeName=node)
        self.templates, self.workloads = [], []
        for number, (parameters, labels) in enumerate(deepcopy(settings)):
            app, configs = f"{name.partition('.')[0]}-{number}", [o.config(parameters, driver=name)]
            devices = {"requests": [o.request(device_class=name)], "config": configs}
            self.templates.append(template(app, {"devices": devices}))
            self.workloads.append(raw := workload("Deployment", app, app))
            raw["spec"]["template"]["metadata"]["labels"] = labels | pod_labels(raw)
        for raw in self.objects:
            within = (
                {"namespace": namespace} if raw["kind"] in ("Deployment", "ResourceClaimTemplate") else {}
            )
            raw["metadata"] = {"name": raw["metadata"]["name"], **within}

    @property
    def objects(self):
        return [self.driver, self.device_class, self.slice, *self.templates, *self.workloads]

    @property
    def label(self):
        return next(
            (key["podLabel"] for key in self.driver["spec"]["sharingAffinity"] if "podLabel" in key), ""
        )


def pod_labels(raw):
    return raw["spec"]["template"]["metadata"]["labels"]


def _config(s, n):
    s.templates[n]["spec"]["spec"]["devices"]["config"][0]["opaque"]["driver"] += "m"


def _request(s, n):
    spec = s.workloads[n]["spec"]["template"]["spec"]
    spec["containers"][0]["resources"] = {
        "claims": [{"name": spec["resourceClaims"][0]["name"], "request": "x"}]
    }


def _driver(s, _):
    s.driver["metadata"]["name"] += "m"


def _exclusive(s, _):
    s.slice["spec"]["devices"] = [{"name": one["name"]} for one in s.slice["spec"]["devices"]]


def _extractor(s, _):
    s.driver["spec"]["sharingAffinity"].append(
        {"name": "more", "expression": "parameters.zzz", "default": "1"}
    )


def _field(s, _):
    s.driver["spec"]["sharingAffinity"].append({"name": "more", "field": "zzz"})


def _label_of_pod(s, n):
    pod_labels(s.workloads[n])[s.label[:-2] + s.label[:-3:-1]] = pod_labels(s.workloads[n]).pop(s.label)


def _label_of_key(form):
    def damage(s, _):
        key = next(key for key in s.driver["spec"]["sharingAffinity"] if "podLabel" in key)
        key["podLabel"] = form.format(key["podLabel"])

    return damage


def _label_on(owners):
    def damage(s, n):
        getattr(s, owners)[n]["metadata"]["labels"] = {s.label: pod_labels(s.workloads[n]).pop(s.label)}

    return damage


MISTAKES = {
    "IneffectiveConfig": _config,
    "UnknownRequest": _request,
    "UnknownDriver": _driver,
    "NotShareable": _exclusive,
    "FailingExtractor": _extractor,
    "MissingField": _field,
    "MisspeltLabel": _label_of_pod,
    "UnusedLabel": _label_of_key("{}s"),
    "SimilarLabel": _label_of_key("other.{}"),
    "MisplacedLabel": _label_on("workloads"),
    "UninheritedLabel": _label_on("templates"),
}
"""By its code, a function that puts a mistake into a set-up, or into the workload with a number."""
