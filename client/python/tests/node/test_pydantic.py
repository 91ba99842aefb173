"""pydantic models as rows, parameters and results, on a real replica."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import IntEnum
from typing import Annotated, Literal

import pytest
from pydantic import (
    AwareDatetime,
    BaseModel,
    ConfigDict,
    Field,
    HttpUrl,
    NaiveDatetime,
    PlainSerializer,
    PositiveInt,
    RootModel,
    SecretStr,
    computed_field,
    field_serializer,
    model_serializer,
)
from pydantic.alias_generators import to_camel
from support import select

from unum_client import DataError

Level = IntEnum("Level", {"LOW": 0, "HIGH": 1})
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)


class Strict(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid", frozen=True, alias_generator=to_camel)


class Card(Strict):
    kind: Literal["card"]
    valid_until: datetime

    @computed_field
    def year(self) -> int:
        return self.valid_until.year


class Cash(Strict):
    kind: Literal["cash"]


class Payment(Strict):
    paid_at: AwareDatetime
    local: NaiveDatetime
    amount: Decimal
    tries: PositiveInt | None
    level: Level
    receipt: HttpUrl
    method: Cash | Card = Field(discriminator="kind")
    waits: dict[int, timedelta]
    codes: RootModel[set[bytes]]
    internal: str = Field("", exclude=True)

    @computed_field
    @property
    def is_large(self) -> bool:
        return self.amount > 10


PAYMENT = Payment(
    paidAt=NOON,
    local=NOON.replace(tzinfo=None),
    amount=Decimal("19.99"),
    tries=None,
    level=Level.LOW,
    receipt=HttpUrl("https://example.com/1"),
    method=Card(kind="card", validUntil=NOON),
    waits={1: timedelta(seconds=2)},
    codes=RootModel[set[bytes]]({b"\xff"}),
)


@pytest.fixture(params=["node", "push"])
def publish(request, client, new_node, name):
    """Publishes rows, and returns the result of their table."""

    def run(rows):
        if request.param == "node":
            node = new_node().table(name, lambda: rows).start()
            node.push_now()
            assert node.status().table_errors == {}
        else:
            client.push(f"{name}/a", name, rows)
        return client.query(f"SELECT * FROM cluster_{name}")

    return run


def test_model_is_published_by_field_name_and_decodes(publish):
    result = publish([PAYMENT.model_copy(update={"internal": "hush"})])
    assert result[0]["method"] == '{"kind":"card","valid_until":"2026-01-31 12:00:00","year":2026}'
    assert result[0]["is_large"] is True and "internal" not in result[0]
    assert result.decode(Payment) == [PAYMENT]


def test_columns_come_from_the_model_without_rows(client, new_node, name):
    new_node().table(name, list, row=Payment, types={"amount": "DOUBLE"}).start().push_now()
    columns = dict(client.query(f"SELECT * FROM cluster_{name}").columns)
    expected = {"paid_at": "DATETIME(6)", "local": "DATETIME(6)", "amount": "DOUBLE", "tries": "BIGINT"}
    expected |= dict.fromkeys(["level", "receipt", "method", "waits", "codes"], "TEXT") | {"is_large": "BOOLEAN"}
    assert expected.items() <= columns.items() and "internal" not in columns


def test_secrets_and_the_fields_of_subclasses_stay_private(publish):
    class Login(BaseModel):
        revealed: SecretStr
        unvalidated: SecretStr | None = "hush"
        older: list[SecretStr]

        @field_serializer("revealed")
        def reveal(self, secret):
            return secret.get_secret_value()

        @field_serializer("older")
        def join(self, secrets):
            return ",".join(secret.get_secret_value() for secret in secrets)

    class StoredLogin(Login):
        salt: str = "hush"

    class Account(Login):
        logins: list[Login]
        keys: dict[str, SecretStr]

    secrets = {"revealed": "hush", "older": ["hush"]}
    [row] = publish([Account(**secrets, logins=[StoredLogin(**secrets)], keys={"a": "hush"})])
    assert "hush" not in repr(row)
    assert (row["revealed"], row["unvalidated"], row["keys"]) == ("******", "******", '{"a":"******"}')


def test_secret_field_masks_the_string_of_a_dict(client, new_node, name):
    class Login(BaseModel):
        password: SecretStr

    new_node().table(name, lambda: [{"password": "hush"}], row=Login).start().push_now()
    assert select(client, f"SELECT password FROM cluster_{name}") == [("******",)]


def test_serializers_and_enum_values_decide_the_column(publish):
    class Visit(BaseModel):
        model_config = ConfigDict(use_enum_values=True)
        level: Level
        card: int
        seen: Annotated[datetime, PlainSerializer(datetime.timestamp)] | None

        @field_serializer("card")
        def shorten(self, card):
            return f"…{card % 100}"

    [row] = publish([Visit(level=Level.HIGH, card=1234, seen=NOON)])
    assert (row["level"], row["card"], row["seen"]) == (1, "…34", 1769860800.0)


def test_model_serializer_decides_the_columns(publish):
    class Pair(BaseModel):
        low: int
        high: int

        @model_serializer
        def summarize(self):
            return {"width": self.high - self.low}

    [row] = publish([Pair(low=1, high=3)])
    assert row["width"] == 2 and "low" not in row


def test_failing_computed_field_is_located(new_node, name):
    class Ratio(BaseModel):
        total: int

        @computed_field
        def share(self) -> float:
            return 1 / self.total

    node = new_node().table(name, lambda: [Ratio(total=1), Ratio(total=0)]).start()
    node.push_now()
    assert "row 2: cannot dump Ratio.share: ZeroDivisionError" in node.status().table_errors[name]


def test_model_is_a_parameter_but_a_secret_is_not(client):
    assert select(client, "SELECT JSON_EXTRACT(?, '$.method.year') + 0", PAYMENT) == [(2026,)]
    with pytest.raises(DataError, match="get_secret_value"):
        client.query("SELECT ?", [SecretStr("hush")])


def test_decoding_validates(client):
    class Counts(BaseModel):
        counts: list[PositiveInt]

    with pytest.raises(DataError, match=r"(?s)row 1: .*counts\.1.*greater than 0"):
        client.query("SELECT '[1, 0]' AS counts").decode(Counts)
