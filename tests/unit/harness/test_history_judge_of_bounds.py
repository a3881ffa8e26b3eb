"""Each promise of the judge of `harness.real_controllers.bounds` can fail."""

import pytest
from harness.real_controllers import stories
from harness.real_controllers.bounds import judge


class Story(stories.Story):
    def bound(self, limit=9, subnets="abc"):
        spec = {"lockLimits": {"default": limit}, "acceptedValues": {"subnet": [*subnets]}}
        self.show(judge.DRIVER, {"metadata": {"name": "nic"}, "spec": spec})
        self.wait()
        return self

    def start(self, name, subnet, node):
        self.create(name, subnet)
        self.run(name, node)

    def broken(self):
        return [promise for promise in judge.PROMISES if any(promise(self.record))]


def test_two_locks_at_once_exceed_the_limit_but_a_join_does_not():
    story = Story().bound(4)
    story.start("new-1", "c", "n4")
    story.start("new-2", "c", "n4")
    assert story.broken() == []
    story.start("new-3", "c", "n5")
    assert story.broken() == [judge.no_lock_beyond_the_limit]


def test_a_value_that_is_not_accepted():
    story = Story().bound(subnets="b")
    assert story.broken() == []
    story.start("web-3", "a", "n1")
    assert story.broken() == [judge.only_accepted_values_get_devices]


@pytest.mark.parametrize(("limit", "broken"), [(4, []), (3, [judge.no_plan_beyond_the_bounds])])
def test_a_plan_at_the_limit(limit, broken):
    story = Story().bound(limit)
    story.begin_move()
    assert story.broken() == broken


def test_a_running_pod_loses_its_device():
    story = Story().bound(1)
    story.allocate("web-1", None)
    assert story.broken() == [judge.running_pods_keep_their_devices]


@pytest.mark.parametrize(
    ("bound", "told"), [({"limit": 3}, judge.AT_LIMIT), ({"subnets": "ab"}, judge.NOT_ACCEPTED)]
)
def test_a_pod_still_waits_after_the_bound_was_lifted(bound, told):
    story = Story().bound(**bound)
    story.show("Node", {"metadata": {"name": "n4"}, "spec": {}})
    story.create("new-1", "c")
    story.refuse("new-1", told)
    assert story.broken() == []
    assert story.bound().broken() == [judge.waiters_are_told_the_truth]
