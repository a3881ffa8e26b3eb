"""The second run of `simulate`, in which the workloads start one after the other."""

from unittest import mock

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.simulator import offline


def services(devices, count, replicas=4):
    yield o.device_class()
    for node in (f"n{number}" for number in range(devices)):
        yield from (
            o.node(node),
            o.metadata_slice(pool=node),
            o.device_slice([o.device("a", "4")], pool=node),
        )
    for name in (f"s{number}" for number in range(count)):
        yield template(name, o.claim("x", name)["spec"])
        yield workload("Deployment", name, name, replicas=replicas)


def test_the_warning_has_both_numbers(cli):
    code, out, err = cli.run("simulate", "-f", cli.file(*services(24, 20)))
    assert (code, out.count("Allocated")) == (0, 80)
    assert err.startswith("warning: 80 pods are placed if all workloads start at once, but only 64 if")


def test_workloads_that_do_not_spread_get_no_warning(cli):
    assert len(cli.answer("simulate", "--spread-devices=1", "-f", cli.file(*services(4, 4)))["pods"]) == 16


@pytest.mark.parametrize(("devices", "count", "runs"), [(2, 1, 1), (0, 2, 1), (8, 2, 2)])
def test_a_second_run_needs_several_workloads_and_a_placed_pod(cli, devices, count, runs):
    plain = workload("Deployment", "plain", "", {"resourceClaims": []})
    with mock.patch.object(offline, "play", wraps=offline.play) as play:
        warning = "" if devices else "the files have no Nodes"
        cli.answer("simulate", "-f", cli.file(*services(devices, count), plain), warning=warning)
    assert play.call_count == runs


def test_a_shortfall_in_turn_fails_a_check(cli):
    code, _, err = cli.run("simulate", "--fail-on-pending", "-f", cli.file(*services(24, 20)))
    assert code == 1
    assert "pods can stay pending if the workloads start in turn" in err
