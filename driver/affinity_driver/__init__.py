"""A library to build DRA drivers with sharing affinity on, and two example drivers that simulate devices.

A driver implements ``profiles.base.Profile``: see docs/tasks/python-driver.md, and the reference in
docs/reference/driver-library.md.

`profiles/base.py` has the interface, and `profiles/nic.py` and `profiles/fpga.py` are examples.
`prepare.py` follows a claim from the kubelet's call to the container, `state/compatibility.py` refuses
claims, and `publish/` writes the slices. `claims/` reads claims and writes their status, `kubeletplugin/`
serves the kubelet, and `state/checkpoint.py` and `cdi.py` write the files on disk.
"""
