"""Entry point of the ``affinity-driver`` command."""

import sys

lazy from affinity_driver import cli


def main() -> int:
    """Run the command, or name the extra that the installation lacks."""
    try:
        return cli.main()
    except ModuleNotFoundError as error:
        if (error.name or "").partition(".")[0] in ("affinity_driver", "sharing_affinity", "kubernetes_cel"):
            raise
        install = "pip install '.[driver]' in a clone, or pipx install --force '.[driver]'"
        print(f"affinity-driver: needs package {error.name}; run {install}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
