"""Whether a pod can run on a node, devices aside.

Checked are nodeSelector and required node affinity, taints, unschedulable nodes, resources, number of pods,
host ports, the node affinity of bound volumes, required inter-pod affinity and anti-affinity, and
DoNotSchedule topology spread.

Left to kube-scheduler are unbound volumes, volume limits, namespace selectors of inter-pod affinity,
minDomains, and scheduler plugins.
"""

from sharing_affinity.deprecated.names import restore as _restore
from sharing_affinity.nodes.fit import Demand as Demand
from sharing_affinity.nodes.fit import Fit as Fit
from sharing_affinity.nodes.fit import is_repelled as is_repelled
from sharing_affinity.nodes.fit import resource_fit as resource_fit
from sharing_affinity.nodes.fit import static_reason as static_reason
from sharing_affinity.nodes.fit import volume_reason as volume_reason
from sharing_affinity.nodes.topology import Neighbours as Neighbours
from sharing_affinity.nodes.topology import namespaces_around as namespaces_around
from sharing_affinity.nodes.usage import Load as Load
from sharing_affinity.nodes.usage import Usage as Usage
from sharing_affinity.nodes.usage import label_names as label_names

_restore(__name__)
