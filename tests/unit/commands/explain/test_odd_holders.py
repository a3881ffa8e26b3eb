"""``locks`` and ``explain`` first name the holder with other keys, however many holders there are."""

import pytest
from harness.builders import objects as o


@pytest.mark.parametrize("argv", [("locks",), ("explain", "pod", "waits"), ("explain", "pod", "a-0")])
def test_holder_whose_keys_differ_from_the_majority_is_listed_first(cli, argv):
    held = [o.allocated(o.claim(f"a-{i}", "A")) for i in range(5)] + [o.allocated(o.claim("zed", "B"))]
    pods = (
        o.pod("a-0", nodeName="node-a", status={"phase": "Running"}),
        o.claim("waits", "A"),
        o.pod("waits"),
    )
    _, out, _ = cli.run(*argv, "-f", cli.file(o.device_class(), *o.equipped("node-a", "eth1"), *held, *pods))
    named = "default/zed with subnet=B; default/a-0, default/a-1, default/a-2 and 2 more with subnet=A"
    assert out.count(named) == 1
