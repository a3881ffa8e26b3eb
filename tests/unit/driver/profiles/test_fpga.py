"""The FPGA profile."""

from dataclasses import replace
from pathlib import Path

import pytest
from harness.driver.driver_rig import Rig

from affinity_driver.errors import ConfigError, HardwareError, IncompatibleError
from affinity_driver.profiles import PROFILES, ProfileOptions
from affinity_driver.state.prepared import Phase, PreparedClaim, Share


class TestFpga:
    @staticmethod
    def claim(uid: str, bitstream: str, device: str = "fpga0") -> PreparedClaim:
        keys = {"bitstream": bitstream}
        return PreparedClaim(uid, "ns", uid, Phase.STARTED, (Share("r", "n", device, uid, keys, keys),))

    def test_the_bitstream_is_optional_in_a_config(self) -> None:
        made = PROFILES["fpga"](ProfileOptions(), None)  # type: ignore[arg-type]
        config = {"apiVersion": "fpga.sharingaffinity.dev/v1", "kind": "FPGAConfig"}
        assert made.decode(config) == {}
        with pytest.raises(ConfigError, match="unknown field; FPGAConfig has bitstream"):
            made.decode({**config, "bitstrem": "x"})

    def test_bitstream_stays_loaded_and_is_not_loaded_twice(self, tmp_path: Path) -> None:
        rig = Rig.make(tmp_path, profile="fpga")
        times: list[float] = []
        rig.profile.hardware.sleep = times.append
        rig.prepare(self.claim("1", "a"))
        rig.prepare(self.claim("2", "a"))
        rig.state.unprepare("1")
        rig.state.unprepare("2")
        assert rig.programmed("fpga0") == {"bitstream": "a"}
        rig.prepare(self.claim("3", "a"))
        assert len(times) == 1
        with pytest.raises(IncompatibleError):
            rig.prepare(self.claim("4", "b"))
        rig.state.unprepare("3")
        rig.prepare(self.claim("4", "b"))
        assert len(times) == 2

    def test_bitstream_survives_restart_and_reboot(self, tmp_path: Path) -> None:
        rig = Rig.make(tmp_path, profile="fpga")
        rig.prepare(self.claim("1", "a"))
        rig.state.unprepare("1")
        assert rig.restart(boot="boot-2").programmed("fpga0") == {"bitstream": "a"}

    def test_only_another_bitstream_is_loaded_again(self, tmp_path: Path) -> None:
        """Neither admin access, a fault, a restart, a reboot nor another namespace costs a load."""
        rig = Rig.make(tmp_path, profile="fpga")
        rig.prepare(self.claim("1", "a"))
        rig.state.unprepare("1")
        admin = self.claim("2", "b")
        rig.prepare(replace(admin, shares=(replace(admin.shares[0], admin=True),)))
        rig.state.unprepare("2")
        fault = rig.profile.hardware.directory / "fpga0.fault"
        fault.write_text("too hot")
        with pytest.raises(HardwareError):
            rig.prepare(self.claim("3", "b"))
        fault.unlink()
        rig = rig.restart().restart(boot="boot-2")
        loads: list[float] = []
        rig.profile.hardware.sleep = loads.append
        rig.prepare(replace(self.claim("4", "a"), namespace="other"))
        assert loads == []
        rig.state.unprepare("4")
        rig.prepare(self.claim("5", "b"))
        assert len(loads) == 1

    def test_interrupted_programming_leaves_nothing_loaded(self, tmp_path: Path) -> None:
        rig = Rig.make(tmp_path, profile="fpga")
        rig.prepare(self.claim("1", "a"))
        rig.state.unprepare("1")

        def power_off(seconds: float) -> None:
            raise KeyboardInterrupt

        rig.profile.hardware.sleep = power_off
        with pytest.raises(KeyboardInterrupt):
            rig.prepare(self.claim("2", "b"))
        assert rig.restart().programmed("fpga0") == {}
