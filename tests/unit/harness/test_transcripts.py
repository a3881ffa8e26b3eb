"""The reader of pages finds what differs, and only that."""

import pytest
from harness.manual.transcripts import Command, Driver, File, difference, steps

PAGE = """
<!-- driver: nic --pkey -->
```yaml title="a.yaml"
a: 1 # (1)!
```
```console
$ kubectl get pods
NAME   AGE
...
b      ...
$ kubectl delete pod a
```
"""


def test_what_a_page_says_to_do() -> None:
    assert list(steps(PAGE)) == [
        Driver(("nic", "--pkey")),
        File("a.yaml", "a: 1\n"),
        Command(("kubectl", "get", "pods"), ("NAME   AGE", "...", "b      ...")),
        Command(("kubectl", "delete", "pod", "a"), ()),
    ]


def test_differences() -> None:
    expected = ("NAME   AGE", "...", "b      ...", "c")
    assert difference(expected, "NAME AGE\na 1s\nb 2s\nc\nmore\n") == ""
    # The first line that fits need not be the right one.
    assert difference(expected, "NAME AGE\nb 1s\nb 2s\nc\n") == ""
    assert difference(expected, "NAME AGE\na 1s\nb 2s\nd\n") == "c"
    assert difference(expected, "AGE\n") == "NAME AGE"
    assert difference(("a.b",), "a-b\n") == "a.b"


@pytest.mark.parametrize(
    ("shown", "same", "wrong"),
    [
        ("pod default/web-5d8f7c9b64-x2x7k", "pod t-x01ab2cd/web-7c9b645d-qqqq4", "pod default/db-qqqq4"),
        ("default/web-1", "t-x01ab2cd/web-1", "t-x01ab2cd-other/web-1"),
        ("a-x2x7k_1_0123456789ab leads", "a-bcdfg_7_ba9876543210 leads", "nobody leads"),
        ("web-1-nic-x2x7k,", "web-1-nic-bcdfg,", "web-2-nic-x2x7k,"),
        ("a-x2x7k net=n-24567", "a-24567 net=n-24567", "a-x2x7k net=n-24568"),
        ("NAME READY AGE\na 1/1 5s", "NAME READY AGE\na 1/1 2m3s", "NAME READY AGE\na 0/1 5s"),
        (
            "ok in namespace a and 4 more, dry runs agree",
            "ok in namespace b and 5 more, dry runs agree",
            "wrong in namespace a and 4 more, dry runs agree",
        ),
        ("[##......]", "[##......]", "[####....]"),
        ("cpu 100m 5s ago", "cpu 100m 1m ago", "cpu 200m 5s ago"),
        ("6 passed in 0.52s", "6 passed in 61.00s (0:01:01)", "5 passed in 0.52s"),
        ("True 2026-01-01T10:00:00Z", "True 2027-02-03T11:12:13Z", "False 2026-01-01T10:00:00Z"),
        ("Kubernetes v1.37.0, 0.6.0", "Kubernetes v1.38.0-rc.1, 0.6.0", "Kubernetes v1.37.0, 0.5.0"),
        ("containerd://2.1.4 on a", "containerd://1.7.2+ds on a", "containerd://2.1.4 on b"),
        ("a-bbbbb up\na-ccccc down", "a-ddddd down\na-fffff up", "a-bbbbb up\na-ccccc up"),
    ],
)
def test_chance_may_differ_but_not_the_result(shown: str, same: str, wrong: str) -> None:
    assert not difference(shown.splitlines(), same)
    assert difference(shown.splitlines(), wrong)


LOCKS = """
<!-- interchangeable: eth1 eth2 -->
```console
$ sharing-affinity locks
node-a  eth1  Locked  tier=online   2/16  shop (2)
node-a  eth2  Locked  tier=offline  1/16  billing

device node-a/eth2: cordoned
```
"""
SWAPPED = """
node-a  eth1  Locked  tier=offline  1/16  billing
node-a  eth2  Locked  tier=online   2/16  shop (2)
device node-a/eth1: cordoned
"""


def test_devices_swap_only_where_the_page_says_so() -> None:
    (command,) = steps(LOCKS)
    assert not difference(command.expected, SWAPPED, command.interchangeable)
    assert difference(command.expected, SWAPPED)


@pytest.mark.parametrize(
    "change", ["eth2 eth1", "/eth1 /eth2", "offline online", "billing shop", "2/16 3/16", "Locked Mixed"]
)
def test_a_swap_hides_no_wrong_result(change: str) -> None:
    (command,) = steps(LOCKS)
    assert difference(command.expected, SWAPPED.replace(*change.split()), command.interchangeable)
