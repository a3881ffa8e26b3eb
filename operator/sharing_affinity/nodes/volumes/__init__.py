"""kube-scheduler's volume plugins: VolumeBinding, VolumeZone, VolumeRestrictions and NodeVolumeLimits."""
