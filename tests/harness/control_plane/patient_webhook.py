"""The operator, with a pod webhook that does not give up on a busy machine."""

import sys

from sharing_affinity.cli import main
from sharing_affinity.runtime import delayed_pods

if __name__ == "__main__":
    delayed_pods.DECISION = delayed_pods.TOTAL = 25.0
    sys.exit(main())
