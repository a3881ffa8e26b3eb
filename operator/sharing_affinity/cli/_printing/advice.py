"""Prints what would make room for waiting pods, for ``capacity`` and ``explain node``."""

from collections.abc import Sequence

from sharing_affinity.api import keys
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.process import terminal


def names(pods: Sequence[ReadOnlyJSON], wide: bool) -> str:
    """List the first pods, or with ``wide`` all of them."""
    listed = [f"{pod['namespace']}/{pod['name']}" for pod in pods]
    return ", ".join(listed) if wide else keys.some(listed)


def show_served(pods: Sequence[ReadOnlyJSON], wide: bool) -> None:
    if pods:
        text = f"The operator makes room for {names(pods, wide)}. Wait, and run this command again."
        print(terminal.wrap(text), end="\n\n")


def show_pauses(pauses: Sequence[ReadOnlyJSON], wide: bool) -> None:
    for one in pauses:
        print(terminal.wrap(f"For {names(one['for'], wide)}: {one['reason']}."), end="\n\n")


def show_stays(pods: Sequence[ReadOnlyJSON]) -> None:
    if pods:
        print("Pods that stay in the way:")
        lines = (f"{pod['namespace']}/{pod['name']}: {pod['reason']}" for pod in pods)
        print(*(terminal.wrap(line, "    ", "  - ") for line in lines), sep="\n", end="\n\n")


def show_cordons(cordons: Sequence[ReadOnlyJSON], wide: bool) -> None:
    for one in cordons:
        text = f"For {names(one['for'], wide)}: {one['reason']}. First {one['advice']}."
        print(terminal.wrap(text), end="\n\n")


def show_rebalance(remedy: ReadOnlyJSON, wide: bool) -> None:
    pods = remedy["for"]
    print(
        terminal.wrap(f"Moving {remedy['moves']} pod(s) would serve {len(pods)} pod(s): {names(pods, wide)}.")
    )
    print("Each new pod starts before the old one stops:")
    print(f"  {remedy['command']}", end="\n\n")


def show_node_kinds(kinds: Sequence[ReadOnlyJSON]) -> None:
    for kind in kinds:
        models = f" ({', '.join(kind['models'])})" if kind["models"] else ""
        print(f"{kind['nodes']} more node(s) like {kind['like']}{models} would serve {kind['pods']} pod(s).")
    if kinds:
        print()


def show_drains(drains: Sequence[ReadOnlyJSON], wide: bool) -> None:
    """Describe the drains, and then print their commands. People paste that block, so it has nothing else."""
    if not drains:
        return
    served = {(pod["namespace"], pod["name"]) for drain in drains for pod in drain["for"]}
    print(f"Drains would serve {len(served)} pod(s):")
    for drain in drains:
        lock = keys.render(keys.key_map(drain["lock"])) or "no keys"
        text = (
            f"{drain['pool']}/{drain['device']} ({lock}) for {names(drain['for'], wide)}; "
            f"evicts {len(drain['pods'])} pod(s): {names(drain['pods'], wide)}"
        )
        if jobs := [pod for pod in drain["pods"] if "losesWork" in pod]:
            text += f"; warning: {len(jobs)} pod(s) of Jobs lose their work: {names(jobs, wide)}"
        print(terminal.wrap(text, "    ", "  - "))
    print("\nRun these commands in this order, then uncordon the devices:")
    for drain in drains:
        print(f"  {drain['command']}")
    print()
