import random
from decimal import Decimal

import pytest

from unum_client._literals import inline

# Complete tokens, none of which has a parameter.
OTHERS = ["a", "1--1", "'?'", r"'\'?'", r"'\\'", "'''?'", '"?\'"', "`?\\`", "/* ?' */", "-- ?'\n", "--\n", "#?\n", "?1"]


def test_only_parameters_are_replaced():
    generator = random.Random(1)
    for _ in range(500):
        tokens = generator.choices([*OTHERS, "?", "?", "?"], k=8)
        expected = ",".join(" X'00' " if token == "?" else token for token in tokens)
        assert inline(",".join(tokens), [b"\0"] * tokens.count("?")) == (expected, [])


@pytest.mark.parametrize("text", ["1E+65", "1E-31", "1E+999999999", "NaN"])
def test_decimal_beyond_the_sql_type_stays_a_parameter(text):
    value = Decimal(text)
    assert inline("?", [value]) == ("?", [value])


def test_decimal_keeps_more_digits_than_the_context():
    digits = "1234567890" * 5 + ".10"
    assert inline("?,?", ["a", Decimal(f"-{digits}")]) == (f"?, (-{digits}) ", ["a"])
