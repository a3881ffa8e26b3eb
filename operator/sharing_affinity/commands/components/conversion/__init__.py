"""Checks that other admission webhooks and policies work with the conversion of extended resources."""

from typing import Final

from sharing_affinity.api.names import EXTENDED_RESOURCES_LABEL

CHECK: Final = "conversion"
OPT_OUT: Final = f"label the namespace {EXTENDED_RESOURCES_LABEL}=keep"
EXTEND_RULE: Final = f"let the rule read spec.resourceClaims too (docs/limitations.md), or {OPT_OUT}"
