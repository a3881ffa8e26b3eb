"""Builders of storage objects that an API server accepts. Sizes are in GiB."""

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
CSI = "csi.example.com"
STATIC = "kubernetes.io/no-provisioner"
SELECTED = "volume.kubernetes.io/selected-node"


def _storage(kind, name, **fields):
    return {"apiVersion": "storage.k8s.io/v1", "kind": kind, "metadata": {"name": name}, **fields}


def storage_class(name="local", provisioner=STATIC, mode="WaitForFirstConsumer", zones=()):
    allowed = [{"matchLabelExpressions": [{"key": ZONE, "values": list(zones)}]}] if zones else []
    return _storage(
        "StorageClass", name, provisioner=provisioner, volumeBindingMode=mode, allowedTopologies=allowed
    )


def volume(name, where=None, size=1, storage_class="local", labels=None, phase="Available", **spec):
    """``where``: the labels of the nodes that reach the volume."""
    if where:
        term = {"matchExpressions": [{"key": k, "operator": "In", "values": [v]} for k, v in where.items()]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    spec = {
        "storageClassName": storage_class,
        "capacity": {"storage": f"{size}Gi"},
        "accessModes": ["ReadWriteOnce"],
        "csi": {"driver": CSI, "volumeHandle": name},
        **spec,
    }
    metadata = {"name": name, "labels": labels or {}}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": metadata,
        "spec": spec,
        "status": {"phase": phase},
    }


def claim(name, volume="", size=1, storage_class="local", phase="", metadata=None, **spec):
    bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}} if volume else {}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": "default", **bound, **(metadata or {})},
        "spec": {
            "storageClassName": storage_class,
            "volumeName": volume,
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": f"{size}Gi"}},
            **spec,
        },
        "status": {"phase": phase or ("Bound" if volume else "Pending")},
    }


def csi_driver(name=CSI, **spec):
    return _storage("CSIDriver", name, spec=spec)


def csi_node(node, limits):
    drivers = [
        {"name": name, "nodeID": node, "allocatable": {"count": count}} for name, count in limits.items()
    ]
    return _storage("CSINode", node, spec={"drivers": drivers})


def capacity(node, size, storage_class, **fields):
    fields |= {"storageClassName": storage_class, "nodeTopology": {"matchLabels": {HOST: node}}}
    metadata = {"name": f"{storage_class}-{node}", "namespace": "default"}
    return _storage("CSIStorageCapacity", "", metadata=metadata, capacity=f"{size}Gi", **fields)


def attachment(volume, node):
    spec = {"attacher": CSI, "nodeName": node, "source": {"persistentVolumeName": volume}}
    return _storage("VolumeAttachment", f"{volume}-{node}", spec=spec)


def mounts(*claims):
    return [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]


def ephemeral(name, **options):
    return {"name": name, "ephemeral": {"volumeClaimTemplate": {"spec": claim("", **options)["spec"]}}}
