"""A version of the NIC driver with a further required key."""

from typing import override

from affinity_driver.profiles import nic
from sharing_affinity.api import Extractor, expression_for


class StrictNicProfile(nic.NicProfile):
    @override
    def extractors(self):
        return [*super().extractors(), Extractor("vlan", expression_for("vlan"), nic.GROUP, nic.KIND)]
