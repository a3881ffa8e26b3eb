"""A mock NIC/FPGA DRA driver: the code that driver authors copy."""

from . import deprecated  # noqa: F401 - keeps old module paths importable
