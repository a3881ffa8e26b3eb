"""Types for JSON.

API objects are plain dicts. A typed model would drop the fields of newer API versions.
"""

from typing import Any

type Json = Any
type JsonObject = dict[str, Any]
