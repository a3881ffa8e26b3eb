"""Stand-ins for the base images of the Dockerfiles: Debian, with a Python in /usr/local."""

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

#: The Python of the releases from which the tests upgrade. It is also Debian's own.
OLD_VERSION = "3.13"
OLD_NAME = f"python:{OLD_VERSION}-slim-{debian.RELEASE}"


def image() -> Image:
    """Return the base of this revision's Dockerfiles, which is made on first use."""
    return Image(debian.file_system("python", PACKAGES, (image_python.hook(), *HOOKS)), (COMMAND,))


def old_image() -> Image:
    """Return the base of the old releases' Dockerfiles, which is made on first use."""
    packages = f"ca-certificates,python{OLD_VERSION}-venv"
    links = [
        f'ln -s /usr/bin/python{OLD_VERSION} "$1/usr/local/bin/{name}"' for name in ("python", "python3")
    ]
    return Image(debian.file_system("python", packages, (*links, debian.TRUST_AS_HERE, SLIM)), (COMMAND,))
