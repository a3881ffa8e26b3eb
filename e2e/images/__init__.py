"""The images that clusters run: named here, described by the Dockerfiles of operator and driver, and
also made without Docker.

Nothing is tagged `latest`, whose default pull policy would ask a registry that does not exist.
`localhost` is no host to pull from either: an image that was not loaded is an error at once, not a
time-out.
"""

from sharing_affinity import __version__

REGISTRY = "localhost/sharing-affinity"
TEST = f"{REGISTRY}/test:1"
OPERATOR = f"{REGISTRY}/operator:{__version__}"
DRIVER = f"{REGISTRY}/driver:{__version__}"
