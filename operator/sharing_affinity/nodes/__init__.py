"""kube-scheduler's default profile, devices aside: its filters, its scores, and its choice of victims.

Follows https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/scheduler/framework/plugins
"""

from sharing_affinity.nodes.fit import is_repelled as is_repelled
from sharing_affinity.nodes.fit import static_reason as static_reason
from sharing_affinity.nodes.topology import Neighbours as Neighbours
from sharing_affinity.nodes.topology import namespaces_around as namespaces_around
from sharing_affinity.nodes.usage import Load as Load
from sharing_affinity.nodes.usage import Usage as Usage
from sharing_affinity.nodes.usage import label_names as label_names
