"""Immutable typed views of Kubernetes objects. The layers above use these instead of raw JSON.

A parser takes the decoded JSON of a v1 object and returns its view, or raises :class:`BadObject` with the
path of the problem. Fields that this version does not support are no error: the paths of non-empty ones are
in ``unsupported``, and the operator does not allocate by such a view.
"""

from sharing_affinity.api import names as names
from sharing_affinity.api.core.nodes import Node as Node
from sharing_affinity.api.core.nodes import parse_node as parse_node
from sharing_affinity.api.core.pods import Pod as Pod
from sharing_affinity.api.core.pods import parse_pod as parse_pod
from sharing_affinity.api.core.storage import Volume as Volume
from sharing_affinity.api.core.storage import VolumeClaim as VolumeClaim
from sharing_affinity.api.core.storage import parse_volume_claim as parse_volume_claim
from sharing_affinity.api.dra.claims import Allocation as Allocation
from sharing_affinity.api.dra.claims import AllocationResult as AllocationResult
from sharing_affinity.api.dra.claims import Claim as Claim
from sharing_affinity.api.dra.claims import Constraint as Constraint
from sharing_affinity.api.dra.claims import RequestSpec as RequestSpec
from sharing_affinity.api.dra.claims import parse_allocation as parse_allocation
from sharing_affinity.api.dra.claims import parse_claim as parse_claim
from sharing_affinity.api.dra.classes import DeviceClass as DeviceClass
from sharing_affinity.api.dra.classes import DeviceConfig as DeviceConfig
from sharing_affinity.api.dra.classes import parse_class as parse_class
from sharing_affinity.api.dra.slices import Device as Device
from sharing_affinity.api.dra.slices import ResourceSlice as ResourceSlice
from sharing_affinity.api.dra.slices import parse_slice as parse_slice
from sharing_affinity.api.dra.taints import TaintRule as TaintRule
from sharing_affinity.api.dra.taints import fence_of as fence_of
from sharing_affinity.api.dra.taints import parse_taint_rule as parse_taint_rule
from sharing_affinity.api.extractors import Extractor as Extractor
from sharing_affinity.api.extractors import expression_for as expression_for
from sharing_affinity.api.keys import KeyMap as KeyMap
from sharing_affinity.api.kubernetes_version import KubernetesVersion as KubernetesVersion
from sharing_affinity.api.kubernetes_version import parse_kubernetes_version as parse_kubernetes_version
from sharing_affinity.api.parsing.errors import BadObject as BadObject
from sharing_affinity.api.parsing.meta import ObjectMeta as ObjectMeta
from sharing_affinity.api.parsing.quantity import Quantity as Quantity
from sharing_affinity.api.sharing.custom_objects import AffinityDriver as AffinityDriver
from sharing_affinity.api.sharing.custom_objects import MetadataSlice as MetadataSlice
from sharing_affinity.api.sharing.custom_objects import parse_affinity_driver as parse_affinity_driver
from sharing_affinity.api.sharing.custom_objects import parse_metadata_slice as parse_metadata_slice
from sharing_affinity.api.stored.record import Record as Record
from sharing_affinity.api.stored.record import RecordedResult as RecordedResult
