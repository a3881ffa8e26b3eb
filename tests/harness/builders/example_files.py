"""The manifests in examples/, divided into those for a cluster and those only for `simulate`."""

from e2e.manifests import load_all
from e2e.product import ROOT

#: kubectl allows only a comment after `---`, and stops reading there. In YAML, the line is an empty document.
FIRST_LINE = '--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.\n'
FOLDER = ROOT / "examples"
#: These folders are projects, which their own tests install.
_PROJECTS = ("chart", "crypto-driver", "go-driver")
ALL = sorted(
    path
    for path in FOLDER.rglob("*")
    if path.suffix in (".yaml", ".yml", ".json") and path.relative_to(FOLDER).parts[0] not in _PROJECTS
)
FOR_SIMULATE = [path for path in ALL if path.read_text().startswith(FIRST_LINE)]
FOR_A_CLUSTER = [path for path in ALL if path not in FOR_SIMULATE]


def objects(path):
    return [one for one in load_all(path.read_text()) if one]
