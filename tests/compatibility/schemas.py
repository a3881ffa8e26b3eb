"""The published JSON schemas allow new fields. Tests close them, to notice a field that a schema lacks."""

import json
from pathlib import Path

FOLDER = Path(__file__).parents[2] / "docs/schemas"


def closed(command):
    def close(part):
        return {"additionalProperties": False, **part} if "properties" in part else part

    return json.loads((FOLDER / f"{command}.schema.json").read_text(), object_hook=close)
