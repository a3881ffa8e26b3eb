"""The mock NIC with an attribute that dranet also has. A veth link has no PCIe root to match."""

from dataclasses import replace

from affinity_driver.profiles import nic

MTU = {"eth1": 9000, "eth2": 1500}


class NicWithMtu(nic.NicProfile):
    def devices(self):
        return [
            replace(device, attributes={**device.attributes, "dra.net/mtu": {"int": MTU[device.name]}})
            for device in super().devices()
        ]
