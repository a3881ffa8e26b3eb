"""Finds mistakes in how objects fit together. All of it is pure, and no decision depends on it.

`lint`, `simulate`, `preflight -f`, `doctor` and the operator each make a :mod:`snapshot`, run the checks of
the :mod:`catalog` on it, and show the :mod:`findings`.

To add a check, write a function from a snapshot to findings, give it an entry in the catalog, and add its
mistake to tests/harness/builders/set_ups.py. `python -m tools.reference` updates the manual.
"""
