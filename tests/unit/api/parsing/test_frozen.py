"""The fast constructor of a frozen dataclass gives what the class itself gives."""

from dataclasses import FrozenInstanceError, dataclass, field, replace

import pytest

from sharing_affinity.api.parsing.frozen import constructor


@dataclass(frozen=True, slots=True)
class View:
    name: str
    count: int = 1
    parts: tuple[str, ...] = field(default_factory=tuple)
    key: str = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "key", f"{self.name}/{self.count}")


def test_the_result_is_an_ordinary_frozen_instance() -> None:
    made = constructor(View)("a", count=2)

    assert type(made) is View
    assert (made, hash(made), made.key) == (View("a", 2), hash(View("a", 2)), "a/2")
    assert replace(made, count=1) == constructor(View)("a")
    with pytest.raises(FrozenInstanceError):
        made.name = "b"  # type: ignore[misc]


def test_a_missing_argument_is_refused() -> None:
    with pytest.raises(TypeError, match="name"):
        constructor(View)()  # type: ignore[call-arg]
