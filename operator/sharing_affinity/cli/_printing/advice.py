"""Prints what would make room for waiting pods, for ``capacity`` and ``explain node``."""

from collections.abc import Iterator, Sequence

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


def show_rebalance(remedy: ReadOnlyJSON, wide: bool, *, has_drains: bool) -> None:
    pods = remedy["for"]
    print(
        terminal.wrap(f"Moving {remedy['moves']} pod(s) would serve {len(pods)} pod(s): {names(pods, wide)}.")
    )
    if has_drains:  # their devices have to be cordoned first
        print("Each new pod starts before the old one stops. The command is below.", end="\n\n")
    else:
        print("Each new pod starts before the old one stops:")
        print(f"  {remedy['command']}", end="\n\n")


def show_node_kinds(kinds: Sequence[ReadOnlyJSON]) -> None:
    for kind in kinds:
        models = f" ({', '.join(kind['models'])})" if kind["models"] else ""
        print(f"{kind['nodes']} more node(s) like {kind['like']}{models} would serve {kind['pods']} pod(s).")
    if kinds:
        print()


def show_drains(
    drains: Sequence[ReadOnlyJSON], wide: bool, *, rebalance: str = "", pods_wait: bool = True
) -> None:
    """Describe the drains, and then print their commands. People paste that block, so it has nothing else.

    ``rebalance`` is a command that has to run before the drains. ``pods_wait`` is false if the served pods
    still run.
    """
    if not drains:
        return
    served = {(pod["namespace"], pod["name"]) for drain in drains for pod in drain["for"]}
    print(f"Drains would serve {len(served)} pod(s):")
    for drain in drains:
        lock = keys.render(keys.key_map(drain["lock"])) or "no keys"
        text = f"{drain['pool']}/{drain['device']} ({lock}) for {names(drain['for'], wide)}"
        if moved := [pod for pod in drain["pods"] if "startsFirst" in pod]:
            text += f"; moves {len(moved)} pod(s) without downtime: {names(moved, wide)}"
        if evicted := [pod for pod in drain["pods"] if "startsFirst" not in pod]:
            text += f"; evicts {len(evicted)} pod(s): {names(evicted, wide)}"
        if jobs := [pod for pod in drain["pods"] if "losesWork" in pod]:
            text += f"; warning: {len(jobs)} pod(s) of Jobs lose their work: {names(jobs, wide)}"
        print(terminal.wrap(text, "    ", "  - "))
    print("\nRun these commands in this order:")
    for command in _commands(drains, rebalance, pods_wait):
        print(f"  {command}")
    print()


def _commands(drains: Sequence[ReadOnlyJSON], rebalance: str, pods_wait: bool) -> Iterator[str]:
    """Yield the commands that carry out the drains.

    All devices are cordoned first, so that no pod goes to a device that is drained next. An empty device is
    uncordoned as soon as its waiting pods can take it. Any earlier, the pods of the next drain could.
    """

    def command(verb: str, drain: ReadOnlyJSON) -> str:
        return str(drain["command"]).replace(" drain ", f" {verb} ", 1)

    if rebalance or drains[1:]:
        yield from (command("cordon", drain) for drain in drains)
    if rebalance:
        yield rebalance
    empty: list[ReadOnlyJSON] = []
    for done, drain in enumerate(drains, 1):
        yield drain["command"]
        empty.append(drain)
        later = [pod for one in drains[done:] for pod in one["for"]]
        for one in list(empty):
            if done == len(drains) or (pods_wait and not any(pod in later for pod in one["for"])):
                empty.remove(one)
                yield command("uncordon", one)
