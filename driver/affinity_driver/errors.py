"""Reasons why a claim cannot be prepared.

The kubelet puts the text into the pod's event FailedPrepareDynamicResources: keep it to one short sentence.
Never name another claim in it, which may belong to another tenant. The log and ``affinity-driver status`` do.
"""


class PrepareError(Exception):
    """The claim cannot be prepared now. ``outcome`` is the label in metrics."""

    outcome = "error"


class ClaimChangedError(PrepareError):
    """The claim in the API server is gone, replaced, or allocated elsewhere."""

    outcome = "claim"


class ConfigError(PrepareError):
    """The claim's opaque config is invalid; the text names the field."""

    outcome = "config"


class MissingFieldError(ConfigError):
    """The config is valid as far as it goes. Another config of the request may have the rest."""


class IncompatibleError(PrepareError):
    """A device is in use, perhaps with another value for ``key``. ``holders`` are UIDs of claims."""

    outcome = "incompatible"

    def __init__(self, message: str, key: str | None = None, holders: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.key = key
        self.holders = holders


class BusyError(PrepareError):
    """The work continues after the caller's deadline; a retry picks up its result."""

    outcome = "busy"


class HardwareError(PrepareError):
    """The device cannot be programmed."""

    outcome = "hardware"
