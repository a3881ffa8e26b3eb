"""The quick start's steps that turn the example driver's extractors off and on. Other pages link to them."""

from e2e.product import ROOT
from harness.manual.transcripts import sections

_PAGE = sections((ROOT / "docs/quick-start.md").read_text())
MAKE_ORDINARY, RESTORE = _PAGE["Make the example driver ordinary"], _PAGE["Restore the example driver"]
