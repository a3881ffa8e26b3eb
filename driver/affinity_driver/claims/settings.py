"""The settings of a share, from all configs of its request.

Configs of the DeviceClass come first, and a later config changes only the fields that it sets. Configs of
one apiVersion and kind are merged before they are decoded, so that a default of the profile does not
replace a value of the class.
"""

from collections.abc import Sequence

from affinity_driver.errors import ConfigError
from affinity_driver.json_types import Json, JsonObject
from affinity_driver.profiles.checked import CheckedProfile
from sharing_affinity.api import DeviceConfig
from sharing_affinity.api.classes import FROM_CLAIM


def settings_of(
    profile: CheckedProfile, configs: Sequence[DeviceConfig], request: str, claim: str
) -> JsonObject:
    """Decode and merge the configs. ``claim`` is a UID, since the Node's Events are not the tenant's.

    Raises PrepareError.
    """
    settings: JsonObject = {}
    parameters: Json = None
    for config in sorted(configs, key=lambda config: config.source == FROM_CLAIM):
        same_type = _type(parameters) == _type(config.parameters)
        parameters = _merged(parameters, config.parameters) if same_type else config.parameters
        try:
            settings = _merged(settings, profile.decode(parameters))
        except ConfigError:
            # A config that is valid alone has a field that excludes an earlier one.
            parameters, settings = config.parameters, _alone(profile, config, request)
            profile.warn(
                "SettingsReplaced",
                f"the configs of the claim with UID {claim} are invalid together; earlier ones are ignored",
            )
    return settings


def _alone(profile: CheckedProfile, config: DeviceConfig, request: str) -> JsonObject:
    try:
        return profile.decode(config.parameters)
    except ConfigError as error:
        owner = "the claim" if config.source == FROM_CLAIM else "the DeviceClass"
        raise ConfigError(f"config of {owner} for request {request}: {error}") from error


def _type(parameters: Json) -> Json:
    return (parameters.get("apiVersion"), parameters.get("kind")) if isinstance(parameters, dict) else None


def _merged(earlier: Json, later: Json) -> Json:
    """Objects are merged field by field; other values, lists too, are replaced."""
    if not isinstance(earlier, dict) or not isinstance(later, dict):
        return later
    return earlier | {name: _merged(earlier.get(name), value) for name, value in later.items()}
