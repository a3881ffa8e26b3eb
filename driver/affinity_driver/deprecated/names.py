"""Where the names of c90b21c are today."""

from sharing_affinity.deprecated.forwarding import Names

_TABLE = {
    ".claims.errors": {
        ".errors": "PrepareError ClaimChangedError ConfigError IncompatibleError BusyError HardwareError"
    },
    ".claims.read": {".claims.resolve": "claim_path"},
    ".claims.report": {
        ".claims.status": "MAX_MESSAGE prepared_entries identity timed",
        ".deprecated.profiles": "DeviceReport",
    },
    ".extractors_file": {"sharing_affinity.affinity.extractors_file": "FIELD FileError read load parse"},
    ".kube": {
        ".kube": "Api=KubeClient CredentialsError=AccessError",
        ".deprecated.kube": "Credentials in_cluster from_kubeconfig",
        "sharing_affinity.kubeconfig": "SERVICE_ACCOUNT",
        "sharing_affinity.kubeconfig.loader": "TOKEN_LIFETIME=TOKEN_FILE_LIFETIME",
    },
    ".mirror": {},
    ".mirror.command": {".deprecated.sidecar.command": "GOOD BAD_INPUT NO_ACCESS add_parser run Source"},
    ".mirror.desired": {".deprecated.sidecar.slices": "OURS CLOSED wanted is_ours plan"},
    ".mirror.fence": {
        ".deprecated.sidecar.fence": "RULES wanted_rule fenced_since",
        "sharing_affinity.api.names": "rule_name=fence_rule",
    },
    ".mirror.sidecar": {".deprecated.sidecar.mirror": "MANY_FAILURES SOON SidecarOptions Sidecar"},
    ".profiles.base": {".profiles.config": "Field text integer", ".deprecated.profiles": "decode_fields"},
    ".publish.controller": {
        ".publish.publisher": "MAX_MESSAGE MANY_FAILURES CALM_RENEWALS CALM_WINDOW CALM_SECONDS"
    },
    ".publish.desired": {
        ".profiles.base": "Device",
        ".publish.slices": "RESOURCE_SLICES METADATA_SLICES MAX_DEVICES MAX_DEVICES_TAINTED MAX_NAME Member "
        "members member_name per_slice natural",
        ".deprecated.fence": "Fence",
        "sharing_affinity.api.sharing.rollout": "declared=published",
    },
    ".publish.diff": {
        ".publish.plan": "Verb Write Plan plan fence_ages onto immutable unfenced_in_use=has_open_devices"
    },
    ".publish.override": {
        "sharing_affinity.api.extractors": "same_extractors",
        "sharing_affinity.api.sharing.rollout": "Override=Rollout encode decode stored=rolled_out "
        "with_override=with_rollout",
    },
    ".publish.semantic": {".publish.compare": "SERVER_ONLY GATES differences same gates_of"},
    ".publish.validate": {
        ".publish.slices": "MAX_ATTRIBUTES MAX_TAINTS problems",
        "sharing_affinity.api.extractors": "extractor_problems",
    },
    ".state.device_state": {".prepare": "LOCK_FILE", ".kubeletplugin.service": "PreparedDevice"},
    ".state.model": {
        ".state.prepared": "Phase Share PreparedClaim NodeState",
        ".state.compatibility": "check_compatible",
    },
    ".status": {".node_status": "describe show", ".deprecated.probe": "probe"},
    ".statuswriter": {".claims.status_writer": "SETTLE MAX_BACKOFF", ".metrics": "OUTCOMES"},
}
_SUCCESSORS = {
    "DeviceReport": 'a dict with the keys "data" and "networkData"',
    "decode_fields": ".profiles.config.decode_fields, which returns only the settings",
    ".deprecated.fence": ".driver.DriverOptions.affinity",
    ".deprecated.kube": ".kube.Login",
    ".deprecated.probe": ".probes.call_driver",
    **{
        f".deprecated.sidecar.{module}": "a SharingAffinityDriver"
        for module in ("command", "slices", "fence", "mirror")
    },
}
NAMES = Names("affinity_driver", _TABLE, _SUCCESSORS)
