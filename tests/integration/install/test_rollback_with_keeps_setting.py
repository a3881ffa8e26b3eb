"""Upgrade from 0.3.0, use `keepsSetting`, and roll back as the manual says.

One driver is adopted, one publishes the field itself, and one gets only the field from an administrator.
"""

from contextlib import ExitStack

import pytest
from compatibility import manual
from harness.control_plane.operator import MERGE, SUBNET, eventually
from harness.control_plane.version_changes import APPLY, ROLL_BACK, UPGRADE, Installation

from e2e import revisions
from e2e.demo import POOLS
from e2e.product import METADATA, ROOT

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("install", "roll_back"),
    [(APPLY, APPLY), (UPGRADE, ROLL_BACK), (APPLY, "")],
    ids=["kubectl", "helm", "only-the-image"],
)
def test_the_earlier_operator_keeps_the_locks_and_allocates(own_control_plane, tmp_path, install, roll_back):
    cluster, old = own_control_plane, revisions.extract("3222afc2", tmp_path)

    def new_site(name, **pool):
        site = installation.site(name)
        site.starts_pods = True
        site.publish(site.node("n1"), ["eth1", "eth2", "eth3"], **pool)
        return site

    def set_in_slice(value):
        listed = cluster.request("GET", f"{METADATA}?fieldSelector=spec.driver={own.driver}")
        (path,) = (f"{METADATA}/{item['metadata']['name']}" for item in listed["items"])
        cluster.request("PATCH", path, {"spec": {"keepsSetting": value}}, content_type=MERGE)

    def set_fields():
        for site in (adopted, beside):
            cluster.kubectl(
                "patch", "sad", site.driver, "--type=merge", "-p", '{"spec":{"keepsSetting":true}}'
            )
        set_in_slice(True)

    def start(name, subnet):
        """Run a pod at each site, and return the devices that they get."""
        for site in sites:
            site.run(name, subnet)
        for site in sites:
            site.until_bound(name)
        return {site.allocation(name)[1] for site in sites}

    def end(*names):
        for site in sites:
            site.until_later_turn()
            for name in names:
                site.delete_pod(name)
                site.delete_claim(name)

    def until_shown(field, *subnets):
        wanted = [subnet and {"subnet": subnet} for subnet in subnets]
        for site in sites:
            eventually(
                f"{field} {subnets} in {site.namespace}",
                lambda site=site: [row.get(field) for _, row in sorted(site.table().items())] == wanted,
            )

    def reasons():
        views = cluster.request("GET", POOLS)["items"]
        return {view["spec"]["driver"]: view["status"]["conditions"][0]["reason"] for view in views}

    with ExitStack() as operators:
        installation = Installation(cluster, operators)
        run, change_to = installation.run, installation.change_to
        change_to(old, install)
        sites = new_site("adopted", extractors=None, fenced=False), new_site("own"), new_site("beside")
        adopted, own, beside = sites
        adopted.declare(SUBNET)
        beside.declare()
        assert start("holder", "a") == {"eth1"}

        change_to(ROOT, install)
        set_fields()
        assert (start("b", "b"), start("c", "c")) == ({"eth2"}, {"eth3"})
        end("b", "c")
        until_shown("lastSetting", None, "b", "c")

        change_to(old, roll_back)
        if not roll_back:
            stopped = {adopted.driver: "Unsupported", own.driver: "Unsupported", beside.driver: "Joined"}
            eventually("the pools to be unsupported", lambda: reasons() == stopped)
            set_in_slice(None)  # as the earlier driver does
            run(*manual.steps("Roll back with keepsSetting"))
        assert (start("joins", "a"), start("cold", "c")) == ({"eth1"}, {"eth2"})
        until_shown("lock", "a", "c", None)
        until_shown("lastSetting", None, None, None)

        change_to(ROOT, install)
        set_fields()
        assert start("d", "d") == {"eth3"}
        end("cold", "d")
        until_shown("lastSetting", None, "c", "d")
        assert start("warm", "d") == {"eth3"}
