"""The settings of a share, from all configs of its request.

Configs of the DeviceClass come first, and a later config changes only the fields that it sets. Configs of
one apiVersion and kind are merged before they are decoded, so that a default of the profile does not
replace a value of the class.
"""

from collections.abc import Sequence
from functools import reduce

from affinity_driver.errors import ConfigError
from affinity_driver.json_types import Json, JsonObject
from affinity_driver.profiles.checked import CheckedProfile
from sharing_affinity.api import DeviceConfig
from sharing_affinity.api.dra.classes import FROM_CLAIM


def settings_of(
    profile: CheckedProfile, configs: Sequence[DeviceConfig], request: str, claim: str
) -> JsonObject:
    """Decode and merge the configs. ``claim`` is a UID, since the Node's Events are not the tenant's.

    Raises PrepareError.
    """
    settings: JsonObject = {}
    parameters: Json = None
    ordered = _class_first(configs)
    for number, config in enumerate(ordered, 1):
        same_type = _type(parameters) == _type(config.parameters)
        parameters = _merged(parameters, config.parameters) if same_type else config.parameters
        if not isinstance(decoded := _decode(profile, parameters), ConfigError):
            settings = _merged(settings, decoded)
        elif not isinstance(alone := _decode(profile, config.parameters), ConfigError):
            # A config that is valid alone has a field that excludes an earlier one.
            parameters, settings = config.parameters, alone
            profile.warn(
                "SettingsReplaced",
                f"the configs of the claim with UID {claim} are invalid together; earlier ones are ignored",
            )
        elif isinstance(error := _decode(profile, _completed(parameters, ordered[number:])), ConfigError):
            owner = "the claim" if config.source == FROM_CLAIM else "the DeviceClass"
            place = f"config of {owner}" if str(error) == str(decoded) else "merged configs"
            raise ConfigError(f"{place} for request {request}: {error}") from error
    return settings


def merged_config(configs: Sequence[DeviceConfig]) -> Json:
    """Merge the parameters of several configs of one apiVersion and kind. None for other configs."""
    ordered = [config.parameters for config in _class_first(configs)]
    if len(ordered) < 2 or any(_type(one) != _type(ordered[0]) for one in ordered):
        return None
    return reduce(_merged, ordered)


def _class_first(configs: Sequence[DeviceConfig]) -> list[DeviceConfig]:
    return sorted(configs, key=lambda config: config.source == FROM_CLAIM)


def _decode(profile: CheckedProfile, parameters: Json) -> JsonObject | ConfigError:
    try:
        return profile.decode(parameters)
    except ConfigError as error:
        return error


def _completed(parameters: Json, later: Sequence[DeviceConfig]) -> Json:
    """Add the fields that only later configs set: a class can leave a required one to the claim."""
    for config in later:
        if _type(config.parameters) != _type(parameters):
            break
        parameters = _merged(config.parameters, parameters)
    return parameters


def _type(parameters: Json) -> Json:
    return (parameters.get("apiVersion"), parameters.get("kind")) if isinstance(parameters, dict) else None


def _merged(earlier: Json, later: Json) -> Json:
    """Objects are merged field by field; other values, lists too, are replaced."""
    if not isinstance(earlier, dict) or not isinstance(later, dict):
        return later
    return earlier | {name: _merged(earlier.get(name), value) for name, value in later.items()}
