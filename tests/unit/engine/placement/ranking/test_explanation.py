"""``-o wide`` names the first field of the rank in which the winner differs from the runner-up."""

from random import Random

from harness.builders import objects as o
from harness.engine.placements import HOST, prefers_node
from harness.engine.warm import Warm

from sharing_affinity.engine.types import ScoringStrategy


def test_every_ranking_names_the_rank_field_that_decided():
    fields = set()
    for seed, options in enumerate(
        [{}, {"scoring_strategy": ScoringStrategy.LEAST_ALLOCATED}, {"packing": False}] * 2
    ):
        w, random = Warm(5, each=4, keeps=seed < 3, ranked=True, **options), Random(seed)
        for _ in range(20):
            subnet, spec = random.choice("AABC"), random.choice([{}, {}, {}, prefers_node(HOST, "n003")])
            device = w.start(subnet, app=subnet.lower(), replica=True, **spec, **o.cpu("100m"))
            assert w.placed.ranking.decided_by, w.placed.ranking
            fields.add(w.placed.ranking.decided_by)
            if random.random() < 0.3:
                w.end(device)
    assert fields >= {"pod preferences", "crowds replicas", "new locks", "waste", "total score", "name"}


def test_ranking_shows_a_losing_node_with_the_setting_loaded_as_the_runner_up():
    w = Warm(3, each=4, ranked=True)
    for node in ("n000", "n001"):
        w.start(node, on=node)
    w.use("A", on="n002")
    w.pod("large", claim={"requests": [o.request(count=4)]})
    ranking = w.ask("job").ranking
    assert [score.node for score in ranking.nodes] == ["n000", "n002", "n001"]
    assert ranking.why == "packing: larger pods need room, which counts more than the warm device on n002"
