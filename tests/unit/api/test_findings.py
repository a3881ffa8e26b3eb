"""The texts of causes are short, and the next step follows them."""

import re

import pytest

from sharing_affinity.api.findings import Cause, Variant

MOST_WORDS = 15
EVERY_CAUSE = pytest.mark.parametrize("cause", [*Cause, *Variant], ids=lambda cause: cause.name)


@EVERY_CAUSE
def test_every_cause_is_one_sentence_of_at_most_fifteen_words(cause):
    assert len(cause.text.split()) <= MOST_WORDS
    assert ". " not in cause.text


@EVERY_CAUSE
def test_every_message_has_the_cause_first_and_then_the_next_step(cause):
    names = {name: name for name in re.findall(r"{(\w+)}", cause.text + cause.advice)}
    finding = cause(**names)
    assert finding.advice
    assert finding.sentence == f"{finding}; {finding.advice}"


@EVERY_CAUSE
def test_no_message_has_a_second_word_for_clean_or_reserved(cause):
    assert not re.search("idle|reservation", f"{cause.text} {cause.advice}", re.IGNORECASE)
