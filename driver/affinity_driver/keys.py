"""The affinity keys of a share: from its configs, or from its settings if it is older than a key.

The operator's code evaluates the extractors (`sharing_affinity.affinity.extraction`), so that allocation and
prepare agree. Three rules are the driver's own:

Rule 1: a share has the published keys, and also the profile's other keys. They differ while `extractors
hold` is in force, or an old custom resource definition cannot store optional keys.
Rule 2: a share that was prepared before a key existed gets that key from its settings, or else the default.
Rule 3: the keys of the single configs must be those of the merged config, from which the settings come.
"""

import json
import threading
from collections.abc import Sequence
from dataclasses import replace

from sharing_affinity.affinity.extraction import (
    CelEvaluator,
    ClaimError,
    Extracted,
    Extraction,
    Unsatisfied,
    extract,
)
from sharing_affinity.api import DeviceConfig, Extractor
from sharing_affinity.api.dra.classes import FROM_CLAIM
from sharing_affinity.api.extractors import ANY

from .errors import ConfigError, MissingFieldError
from .json_types import Json
from .state.prepared import Share


def in_force(published: Sequence[Extractor], own: Sequence[Extractor]) -> tuple[Extractor, ...]:
    """Return the published extractors, and those of the profile that have other names."""
    names = {extractor.name for extractor in published}
    return (*published, *(extractor for extractor in own if extractor.name not in names))


class KeyReader:
    """Gives shares their keys. All methods are thread-safe."""

    def __init__(self) -> None:
        self._evaluator = CelEvaluator()
        self._lock = threading.Lock()

    def with_keys(
        self,
        share: Share,
        configs: Sequence[DeviceConfig],
        published: Sequence[Extractor],
        own: Sequence[Extractor],
    ) -> Share:
        """Add the keys of ``configs`` to a new share. Admin access needs none. Raises ConfigError."""
        match self._extract(published, configs):
            case Extracted():
                pass
            case Unsatisfied() if share.admin:
                return share
            case Unsatisfied(missing):
                raise MissingFieldError(f"no config for request {share.request} sets {', '.join(missing)}")
            case error:
                raise ConfigError(f"request {share.request}: {error.message}")
        for extractor in in_force(published, own):
            outcome = self._extract([extractor], configs)
            if isinstance(outcome, ClaimError):
                raise ConfigError(f"request {share.request}: {outcome.message}")
            share = _with_key(share, extractor, outcome)
        return share

    def completed(self, share: Share, extractors: Sequence[Extractor]) -> Share:
        """Add the keys that a prepared share lacks, as far as its settings or a default give a value."""
        known = share.all_keys
        for extractor in extractors:
            if extractor.name not in known and not share.admin:
                # Settings have no apiVersion and no kind.
                any_type = replace(extractor, api_group=ANY, kind=ANY)
                share = _with_key(share, extractor, self._extract([any_type], [_config(share.settings)]))
        return share

    def check_merged(self, share: Share, merged: Json, extractors: Sequence[Extractor]) -> None:
        """Raise ConfigError if the ``merged`` configs of a share give a key another value."""
        for extractor in extractors:
            outcome = self._extract([extractor], [_config(merged)])
            if isinstance(outcome, Extracted) and not set(outcome.keys) <= share.all_keys.items():
                raise ConfigError(
                    f"request {share.request}: key {extractor.name} has another value in the merged configs; "
                    "repeat its fields from the DeviceClass in one config of the claim"
                )

    def _extract(self, extractors: Sequence[Extractor], configs: Sequence[DeviceConfig]) -> Extraction:
        with self._lock:  # the evaluator is not thread-safe
            return extract(extractors, configs, self._evaluator)


def _with_key(share: Share, extractor: Extractor, outcome: Extraction) -> Share:
    value = outcome.keys[0][1] if isinstance(outcome, Extracted) and outcome.keys else extractor.default
    if not value:
        return share
    if value == extractor.default:
        return replace(share, default_keys={**share.default_keys, extractor.name: value})
    return replace(share, keys={**share.keys, extractor.name: value})


def _config(parameters: Json) -> DeviceConfig:
    return DeviceConfig(FROM_CLAIM, (), "", json.dumps(parameters, sort_keys=True))
