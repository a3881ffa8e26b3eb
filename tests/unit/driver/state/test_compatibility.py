"""The rules for sharing a device."""

from dataclasses import replace

import pytest
from harness.builders.driver_objects import claim, share, state

from affinity_driver.errors import IncompatibleError
from affinity_driver.state.compatibility import check_compatible
from affinity_driver.state.prepared import Phase, PreparedClaim

CAPACITY = {"eth1": {"slots": "4"}, "eth2": {"slots": "4"}}


class TestCompatible:
    def test_equal_keys_share_a_device(self) -> None:
        check_compatible(state(claim("1", share())), claim("2", share()), CAPACITY)

    def test_different_keys_are_refused(self) -> None:
        with pytest.raises(IncompatibleError) as rejected:
            check_compatible(
                state(claim("1", share()), claim("3", share())), claim("2", share("b")), CAPACITY
            )
        assert str(rejected.value) == "device eth1 is in use with another subnet by 2 prepared claims"
        assert rejected.value.holders == ("1", "3")
        assert rejected.value.key == "subnet"

    def test_the_message_does_not_name_holders(self) -> None:
        holder = claim("1", share("secret-subnet"))
        with pytest.raises(IncompatibleError) as rejected:
            check_compatible(state(holder), claim("2", share("b")), CAPACITY)
        text = str(rejected.value)
        assert "secret-subnet" not in text
        assert holder.name not in text
        assert "tenant" not in text

    def test_started_claims_hold_their_devices(self) -> None:
        with pytest.raises(IncompatibleError):
            check_compatible(
                state(claim("1", share(), phase=Phase.STARTED)), claim("2", share("b")), CAPACITY
            )

    def test_another_device_is_another_lock(self) -> None:
        check_compatible(state(claim("1", share())), claim("2", share("b", "eth2")), CAPACITY)

    def test_a_missing_key_is_another_value(self) -> None:
        with pytest.raises(IncompatibleError, match="this claim has no subnet"):
            check_compatible(state(claim("1", share())), claim("2", share(keys={})), CAPACITY)
        with pytest.raises(IncompatibleError):
            check_compatible(state(claim("1", share(keys={}))), claim("2", share()), CAPACITY)

    def test_private_settings_may_differ(self) -> None:
        check_compatible(state(claim("1", share())), claim("2", share(settings={"mtu": 1500})), CAPACITY)

    def test_a_claim_does_not_conflict_with_its_own_old_shares(self) -> None:
        check_compatible(state(claim("1", share())), claim("1", share("b")), CAPACITY)

    def test_two_requests_of_one_claim_must_agree_on_a_device(self) -> None:
        both = PreparedClaim("2", "t", "c", Phase.STARTED, (share("a"), share("b", share_id="other")))
        with pytest.raises(IncompatibleError, match="another subnet by another request of this claim"):
            check_compatible(state(), both, CAPACITY)
        with pytest.raises(IncompatibleError, match=r"another subnet by 1 prepared claim$"):
            check_compatible(state(claim("1", share("b"))), both, CAPACITY)
        dedicated = replace(both, shares=(share(share_id=None), share(share_id=None)))
        with pytest.raises(IncompatibleError, match="still in use by another request of this claim"):
            check_compatible(state(), dedicated, CAPACITY)

    def test_admin_access_ignores_all_rules(self) -> None:
        admin = claim("1", share(admin=True))
        check_compatible(state(admin), claim("2", share("b")), CAPACITY)
        check_compatible(state(claim("2", share("b"))), admin, CAPACITY)

    def test_capacity_is_not_exceeded(self) -> None:
        full = state(*(claim(str(number), share()) for number in range(4)))
        with pytest.raises(IncompatibleError, match="insufficient slots on device eth1, in use by 4"):
            check_compatible(full, claim("5", share()), CAPACITY)
        check_compatible(full, claim("5", share(consumed={})), CAPACITY)

    @pytest.mark.parametrize("published", ["slots", "nic.example.com/slots"])
    def test_capacity_counts_under_both_spellings(self, published: str) -> None:
        held = state(
            claim("1", share(consumed={"slots": "2"})),
            claim("2", share(consumed={"nic.example.com/slots": "2"})),
        )
        with pytest.raises(IncompatibleError, match="insufficient"):
            check_compatible(held, claim("3", share()), {"eth1": {published: "4"}}, "nic.example.com")
        check_compatible(held, claim("3", share()), {"eth1": {published: "5"}}, "nic.example.com")

    def test_negative_consumption_frees_no_capacity(self) -> None:
        """https://github.com/kubernetes/kubernetes/issues/140441"""
        full = state(*(claim(str(number), share()) for number in range(4)))
        debtor = full.with_claim(claim("5", share(consumed={"slots": "-5"})))
        with pytest.raises(IncompatibleError, match="insufficient slots"):
            check_compatible(debtor, claim("6", share()), CAPACITY)

    def test_a_dedicated_device_is_alone(self) -> None:
        dedicated = claim("1", share(share_id=None))
        for pair in ((dedicated, claim("2", share())), (claim("2", share()), dedicated)):
            with pytest.raises(IncompatibleError, match="is still in use"):
                check_compatible(state(pair[0]), pair[1], CAPACITY)

    def test_a_share_id_is_unique(self) -> None:
        first = PreparedClaim("1", "t", "a", Phase.COMPLETED, (share(),))
        second = replace(first, uid="2")
        with pytest.raises(IncompatibleError, match="is still in use"):
            check_compatible(state(first), second, CAPACITY)
