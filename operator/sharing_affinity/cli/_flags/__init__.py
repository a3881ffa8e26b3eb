"""The flags that several commands have, and the layout of ``--help``."""
