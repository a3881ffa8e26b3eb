"""How much input a command takes. The limits bound time and memory, and hold for all files together."""

from typing import Final

BYTES: Final = 256 << 20
VALUES: Final = 16_000_000
"""Estimated from the punctuation, so that nothing has to be parsed for a refusal."""
ALIAS_VALUES: Final = 2_000_000
"""Values that aliases repeat. kubectl takes about half as many in one document."""
ALIAS_CHARACTERS: Final = 64 << 20
DEPTH: Final = 256
"""Levels of lists and objects. Python's encoders need up to three frames of the stack for each."""
PODS: Final = 150_000
"""Pods that workloads make. Kubernetes supports no more in a cluster."""
