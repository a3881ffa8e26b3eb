"""The views of pods and nodes under one name."""

from sharing_affinity.api.affinity import PodAffinityTerm as PodAffinityTerm
from sharing_affinity.api.affinity import Spread as Spread
from sharing_affinity.api.nodes import Node as Node
from sharing_affinity.api.nodes import NodeTaint as NodeTaint
from sharing_affinity.api.nodes import PodToleration as PodToleration
from sharing_affinity.api.nodes import parse_node as parse_node
from sharing_affinity.api.pods import HostPort as HostPort
from sharing_affinity.api.pods import Pod as Pod
from sharing_affinity.api.pods import PodClaim as PodClaim
from sharing_affinity.api.pods import parse_pod as parse_pod
from sharing_affinity.api.refusals import FOR_CLAIMS as FOR_CLAIMS
from sharing_affinity.api.refusals import Refusal as Refusal
from sharing_affinity.api.resources import Amounts as Amounts
from sharing_affinity.api.resources import pod_requests as pod_requests
from sharing_affinity.deprecated.names import NAMES as _OLD_NAMES

_OLD_NAMES.serve(__name__)
