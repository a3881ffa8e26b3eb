"""A stand-in for the base image of the Dockerfiles: Debian, with a Python in /usr/local."""

from e2e.images import python
from harness.machines import debian, image_python
from harness.stand_in_images.image import SLIM, Image

NAME = f"python:{python.VERSION}-slim-{debian.RELEASE}"
PACKAGES = f"ca-certificates,{image_python.PACKAGES}"
HOOKS = (
    f'chroot "$1" /{python.PROGRAM} -m ensurepip --default-pip',
    debian.TRUST_AS_HERE,  # the Dockerfiles download wheels
    SLIM,
)
COMMAND = 'CMD ["python3"]'


def image() -> Image:
    """Return the base of the Dockerfiles, which is made on first use."""
    return Image(debian.file_system("python", PACKAGES, (image_python.hook(), *HOOKS)), (COMMAND,))
