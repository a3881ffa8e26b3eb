"""The published JSON schemas allow new fields. Tests close them, to notice a field that a schema lacks."""

import functools
import json
from pathlib import Path

import jsonschema

FOLDER = Path(__file__).parents[2] / "docs/schemas"


def closed(command):
    def close(part):
        return {"additionalProperties": False, **part} if "properties" in part else part

    return json.loads((FOLDER / f"{command}.schema.json").read_text(), object_hook=close)


@functools.cache
def validator(command):
    """For the closed schema. `jsonschema.validate` would check the schema itself in each call."""
    schema = closed(command)
    kind = jsonschema.validators.validator_for(schema)
    kind.check_schema(schema)
    return kind(schema)
