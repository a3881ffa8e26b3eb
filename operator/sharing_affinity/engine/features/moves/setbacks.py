"""The kinds of failed moves. Waiting pods of other tenants are told them, so the texts name no object."""

from enum import StrEnum


class Setback(StrEnum):
    QUOTA = "a quota allows no further pod"
    CRASH = "the new pod crashed"
    OVERDUE = "the new pod was not ready in time"
    GUARD = "the eviction of the old pod was refused"
    REFUSAL = "the API server refused it"
    OTHER = "it did not go as planned"
