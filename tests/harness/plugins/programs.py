"""`python -m harness.plugins.programs STAGE...` builds the programs and images that these stages need.

A test would build them itself. But the build would count against its timeout, and starve the tests beside it.
Long tests do build their own. Only the workflow `long` builds them all first, to fill its cache.
"""

import subprocess
import sys

from e2e import backends, build, helm, versions
from e2e.errors import FAILURES
from e2e.images import archives, docker
from harness.plugins import probes
from harness.upstream import oracle


def prepare(stages: set[str]) -> None:
    if "differential" in stages and probes.no_go() is None:
        build.ensure(oracle.PROGRAM)
    if probes.no_control_plane() is not None:
        return
    nodes = "e2e" in stages and probes.no_nodes() is None
    local_nodes = nodes and backends.of_tests() == "local"  # the nodes of kind come as an image
    if local_nodes or stages & {"integration", "faults", "long"}:
        subprocess.run([sys.executable, "-m", "e2e", "build"], check=True)
    if "long" in stages:
        build.ensure(versions.kubernetes(versions.OLDEST_MINOR))
        build.ensure(versions.kubernetes(versions.NEWEST_MINOR), versions.KARPENTER, versions.KUEUE)
        build.ensure(oracle.PROGRAMS[versions.NEWEST_MINOR], *versions.for_nodes(versions.NEWEST_MINOR))
        build.ensure(versions.ARGO_ROLLOUTS, versions.CPU_DRIVER)
        if probes.no_c_compiler() is None:
            build.ensure(versions.NVIDIA_DRIVER)
    if local_nodes or "long" in stages:
        build.ensure(versions.DRANET)
    if local_nodes or "integration" in stages:
        helm.program()
    if "faults" in stages:
        build.ensure(versions.ETCD_TOOLS)
    if nodes:
        architecture = versions.go_architecture() if local_nodes else docker.default_architecture()
        archives.test_archive(architecture)
        for application in (archives.OPERATOR, archives.DRIVER):
            archives.application_archive(application, architecture=architecture)


if __name__ == "__main__":
    try:
        prepare(set(sys.argv[1:]))
    except (*FAILURES, subprocess.CalledProcessError) as error:
        sys.exit(str(error))
