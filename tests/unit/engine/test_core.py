"""`Engine` observes, decides and learns the results of writes. Reports and planners are called directly."""

from sharing_affinity.engine import Engine


def test_engine_has_at_most_30_public_members():
    public = [name for name in dir(Engine()) if not name.startswith("_")]
    assert len(public) <= 30, public
