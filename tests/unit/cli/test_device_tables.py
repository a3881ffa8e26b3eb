"""The tables of devices, with drivers that name their pools alike, and that withdraw devices in use."""

from harness.builders import objects as o

GPU = "gpu.example.com"
GPUS = [o.device_slice([{"name": "gpu-0"}], "gpus", driver=GPU), o.affinity_driver((), GPU)]


def withdrawn(cli, *more):
    nics = o.device_slice([o.device("eth2", fence=False)])
    holder = o.allocated(o.claim("holder", "A"), "eth1")
    return cli.file(o.node(), o.device_class(), o.affinity_driver(), nics, holder, *more)


def rows(cli, *argv):
    return [line.split() for line in cli.run(*argv)[1].splitlines() if line]


def test_locks_names_the_driver_if_there_are_several(cli):
    assert rows(cli, "locks", "-f", withdrawn(cli))[0][0] == "NODE"
    table = rows(cli, "locks", "-f", withdrawn(cli, *GPUS))
    assert [row[1] for row in table if row[0] == "Driver"] == [GPU, o.DRIVER]


def test_a_withdrawn_device_is_shown_as_such(cli):
    file = withdrawn(cli)
    assert ["node-a", "eth1", "Withdrawn", "1", "claim(s)", "claim:holder"] in rows(cli, "locks", "-f", file)
    assert [o.DRIVER, "node-a", "eth1", "Withdrawn", "-"] in rows(cli, "simulate", "-f", file)
    assert ": no longer published; in use by " in cli.run("capacity", "-f", file)[1]
    (pool,) = cli.answer("locks", "-f", file)["pools"]
    assert [(d["state"], d.get("withdrawn")) for d in pool["devices"]] == [("Clean", None), ("Unknown", True)]
    assert pool["devices"][1]["holders"][0]["keys"] == {"subnet": "A"}
    assert [d.get("withdrawn") for d in cli.answer("simulate", "-f", file)["devices"]] == [True, None]


def test_a_device_of_an_incomplete_pool_is_not_called_withdrawn(cli):
    holder = o.allocated(o.claim("holder", "A"), "eth3")
    file = cli.file(o.node(), o.metadata_slice(count=3), o.device_slice(), holder)
    assert ["node-a", "eth3", "Unknown", "1", "claim(s)", "claim:holder"] in rows(cli, "locks", "-f", file)


def test_simulate_says_in_words_that_a_pod_is_left_to_kube_scheduler(cli):
    nics = o.device_slice([o.device("eth1", fence=False)])
    file = cli.file(o.node(), o.device_class(), nics, o.claim("c", "A"), o.pod("p", ["c"]))
    (pod,) = cli.answer("simulate", "-f", file, warning="the files have no SharingAffinityDriver.")["pods"]
    assert pod["reason"] == "NotOurs"
    (row,) = (row for row in rows(cli, "simulate", "-f", file) if row[0] == "default/p")
    assert row[1:5] == ["-", "-", "kube-scheduler", "allocates"]
