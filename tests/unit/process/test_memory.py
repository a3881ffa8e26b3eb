"""The process's memory limit, as containers and hosts show it."""

import asyncio
from pathlib import Path
from unittest.mock import Mock

import pytest
from harness.control_plane.background import in_background

from sharing_affinity.api.parsing.reader import Reader, once
from sharing_affinity.process import memory

MIB = 1 << 20


@pytest.mark.parametrize(
    ("cgroup", "files", "expected"),
    [
        pytest.param("0::/\n", {"memory.max": 512 * MIB}, 512 * MIB, id="v2 in a container"),
        pytest.param(
            "0::/kubepods/pod1/c1\n",
            {"kubepods/memory.max": 300 * MIB, "kubepods/pod1/c1/memory.max": "max"},
            300 * MIB,
            id="v2 on a host: limits above count",
        ),
        pytest.param(
            "4:memory:/kubepods/c1\n0::/\n",
            {"memory/memory.limit_in_bytes": 512 * MIB},
            512 * MIB,
            id="v1 in a container: the path is the host's",
        ),
        pytest.param(
            "5:cpu:/a\n4:blkio,memory:/a\n",
            {"memory/memory.limit_in_bytes": 2**63 - 4096, "memory/a/memory.limit_in_bytes": 400 * MIB},
            400 * MIB,
            id="v1 on a host",
        ),
    ],
)
def test_the_lowest_cgroup_limit_counts(
    tmp_path: Path, cgroup: str, files: dict[str, int | str], expected: int
) -> None:
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "proc/self/cgroup").write_text(cgroup)
    for name, value in files.items():
        file = tmp_path / "sys/fs/cgroup" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{value}\n")
    assert memory.limit(tmp_path) == expected
    assert memory.budget(tmp_path) == expected // 4


def test_without_a_limit_physical_memory_counts(tmp_path: Path) -> None:
    assert memory.limit(tmp_path) > 64 * MIB
    assert 32 * MIB <= memory.budget(tmp_path) <= 512 * MIB


@pytest.mark.parametrize("growing", ["objects", "pages"])
async def test_old_garbage_is_collected_only_after_the_process_has_grown(monkeypatch, growing):
    size, collect = {"objects": 1000, "pages": 1000}, Mock()
    monkeypatch.setattr(memory, "sys", Mock(getallocatedblocks=lambda: size["objects"]))
    monkeypatch.setattr(memory, "_read", lambda _: f"99999 {size['pages'] + 5000} 5000 1 0 9999 0")
    monkeypatch.setattr(memory, "gc", Mock(collect=collect))
    counts = []
    async with in_background(memory.collect_garbage(int)):
        await asyncio.sleep(1)
        for size[growing] in (1000, 1015, 1030, 1040, 500, 600):
            await asyncio.sleep(memory.LOOK)
            counts.append(collect.call_count)
    assert counts == [0, 0, 1, 1, 1, 2]


@pytest.mark.parametrize(("pods", "kept"), [(2, False), (3, True)])
async def test_parsed_parts_are_forgotten_when_they_outnumber_the_pods(pods, kept):
    read = once(lambda part: [part.text("app")])
    parts = [Reader({"app": app}, "", ("", "", "")) for app in "abc"]
    first, *_ = map(read, parts)
    async with in_background(memory.collect_garbage(lambda: pods)):
        await asyncio.sleep(memory.LOOK + 1)
    assert (read(parts[0]) is first) == kept


async def test_free_pages_are_returned_each_minute_if_the_c_library_can(monkeypatch):
    trim = Mock(side_effect=[AttributeError, 1, 1])
    monkeypatch.setattr("ctypes.pythonapi", Mock(malloc_trim=trim))
    async with in_background(memory.collect_garbage(int)):
        await asyncio.sleep(181)
    assert trim.call_count == 3
