"""The recipe for claims that accept any of several values, on a control plane."""

import json

from harness.builders import recipes
from harness.control_plane.operator import Process, Site, eventually

FLAGS = ("--fence-settle=0",)


def test_each_pod_gets_the_first_subnet_that_has_a_device(operator: Process, site: Site) -> None:
    (metadata,) = recipes.objects("any-subnet", "SharingAffinitySlice")
    site.publish(site.node("n1"), extractors=metadata["spec"]["sharingAffinity"])
    for template in recipes.objects("any-subnet", "ResourceClaimTemplate"):
        name, spec = template["metadata"]["name"], json.dumps(template["spec"]["spec"])
        spec = spec.replace('"nic.example.com"', f'"{site.driver}"').replace("shared-nic", site.device_class)
        site.add_claim(name, json.loads(spec))
        site.pod(name)
        if recipes.ANY_SUBNET[name]:
            site.until_bound(name)
        else:
            eventually("the refusal", lambda n=name: "locked" in str(site.condition_of(n)), process=operator)
    allocations = {name: site.get_claim(name)["status"].get("allocation") for name in recipes.ANY_SUBNET}
    assert {name: recipes.device_and_subnet(one) for name, one in allocations.items()} == recipes.ANY_SUBNET
