"""The stand-in for the base image of the Dockerfiles: Debian with its own Python."""

from __future__ import annotations

from harness.machines import debian, image_python
from harness.stand_in_images.image import SLIM, Image

NAME = f"python:{image_python.version()}-slim-{debian.RELEASE}"
#: The package has the version in its name, so a Debian with another Python is an error.
PACKAGES = f"ca-certificates,python{image_python.version()}-venv"
HOOKS = (
    *(
        f'ln -s /usr/bin/python{image_python.version()} "$1/usr/local/bin/{name}"'
        for name in ("python", "python3")
    ),
    debian.TRUST_AS_HERE,  # the Dockerfiles download wheels
    SLIM,
)


def image() -> Image:
    """Return the image, which is made on first use."""
    return Image(debian.file_system("python", PACKAGES, HOOKS), ('CMD ["python3"]',))
