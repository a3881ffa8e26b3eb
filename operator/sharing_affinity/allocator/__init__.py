"""The device search: which devices of one node a pod's claims get, equal to upstream's allocator.

``search`` solves a :class:`Problem` against the ledger, and ``result`` turns the solution into
``status.allocation``. Not implemented, and refused with a message: derived attributes, compatibility groups,
node-allocatable mappings, shared consumable capacity.
"""

from sharing_affinity.allocator.model import Abort as Abort
from sharing_affinity.allocator.model import Candidate as Candidate
from sharing_affinity.allocator.model import Leaf as Leaf
from sharing_affinity.allocator.model import NodeError as NodeError
from sharing_affinity.allocator.model import Problem as Problem
from sharing_affinity.allocator.model import Solution as Solution
from sharing_affinity.allocator.node_pools import NodePool as NodePool
from sharing_affinity.allocator.node_pools import pools_on_node as pools_on_node
from sharing_affinity.allocator.search import Search as Search
from sharing_affinity.allocator.selectors import Selectors as Selectors
