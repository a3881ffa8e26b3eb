import pytest

from e2e import revisions


@pytest.fixture(scope="session")
def last_release(tmp_path_factory):
    """The files of the last release. Its manual shows what users can rely on."""
    return revisions.extract(revisions.RELEASES[-1], tmp_path_factory.mktemp("release"))
