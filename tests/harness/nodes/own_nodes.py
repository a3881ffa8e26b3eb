"""A cluster with nodes, for tests that would spoil the session's cluster."""

import os
from contextlib import contextmanager

from e2e import backends
from e2e.images import archives
from e2e.options import Options


@contextmanager
def own_nodes(backend, name, nodes=1):
    cluster = backends.up(backend, Options(name=f"pytest-{name}-{os.getpid()}", nodes=nodes))
    try:
        cluster.load(archives.test_archive(cluster.architecture()))
        yield cluster
    finally:
        print(f"logs: {cluster.save_logs()}")
        cluster.down()
