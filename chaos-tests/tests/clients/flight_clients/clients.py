"""What notebooks do over Arrow Flight SQL, done with a replica, by ADBC's driver.

usage: clients.py open URI | users URI AUTHORITY.pem   prints a line a part: its name, and what came of it
       clients.py go-on HOST PORT,PORT,…                says "asks", and goes on until another one than the first answers
"""
import datetime, decimal, sys, threading, time, traceback, warnings

try:
    import adbc_driver_flightsql.dbapi as flight, adbc_driver_manager, pyarrow as pa
except ModuleNotFoundError as missing:
    sys.exit(print(f"not run: {missing.name} is not there"))

# There are no transactions, and the driver says so of each connection.
warnings.filterwarnings("ignore", message="Cannot disable autocommit")
mode, uri, *more = sys.argv[1:]
UTC = datetime.timezone.utc
NOON = datetime.datetime(2024, 2, 29, 12, 0, 0, 500000, UTC)


def connect(**options):
    db = {name: value for name, value in options.items() if name.startswith("adbc.") or name in ("username", "password")}
    return flight.connect(uri, db_kwargs=db, autocommit=True)


def ask(connection, sql, parameters=None):
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetchall()


def refused(of, asked):
    try:
        asked()
    except Exception as error:
        assert of in str(error), error
        return
    raise AssertionError(f"nothing was refused: {of}")


def types():
    sql = (
        "SELECT -9223372036854775807 - 1 AS `int`, 18446744073709551615 AS `uint`, 1.50 AS `decimal`, 1e300 AS `double`, "
        "'ä🦀' AS `text`, '' AS `empty`, NULL AS `none`, 1 = 1 AS `yes`, DATE '2024-02-29' AS `date`, x'ff00' AS `bytes`, "
        "CAST('2024-02-29 12:00:00.5' AS DATETIME(6)) AS `time`, REPEAT('x', 1000000) AS `long`"
    )
    with connect() as connection, connection.cursor() as cursor:
        cursor.execute(sql)
        table = cursor.fetch_arrow_table()
    row = table.to_pylist()[0]
    assert row == {
        "int": -(2**63), "uint": 2**64 - 1, "decimal": decimal.Decimal("1.50"), "double": 1e300, "text": "ä🦀", "empty": "",
        "none": None, "yes": True, "date": datetime.date(2024, 2, 29), "bytes": b"\xff\x00", "time": NOON, "long": "x" * 1000000,
    }, {name: value for name, value in row.items() if name != "long"}
    assert table.schema.field("time").type.tz == "UTC", table.schema


def parameters():
    with connect() as connection:
        for value in (7, -1.5, "ä'\\", b"\xff\x00", None, True, "x" * 1000000):
            assert ask(connection, "SELECT ? AS v, 2 AS two", (value,)) == [(value, 2)], str(value)[:50]
        assert ask(connection, "SELECT ? = CAST('2024-02-29 12:00:00.5' AS DATETIME(6)) AS same", (NOON,)) == [(True,)]
        assert len(ask(connection, "SELECT table_name FROM information_schema.tables LIMIT ?", (3,))) == 3
        refused("2", lambda: ask(connection, "SELECT ? + ?", (1,)))


def many_rows():
    sql = "SELECT a.ordinal_position AS n FROM information_schema.columns a, information_schema.columns b LIMIT 100000"
    with connect() as connection, connection.cursor() as cursor:
        cursor.execute(sql)
        assert cursor.fetch_arrow_table().num_rows == 100000


def large_rows_first():
    sql = """SELECT n, REPEAT('x', IF(n <= 400, 50000, 1)) AS s FROM (SELECT ROW_NUMBER() OVER () AS n FROM
        (SELECT 1 FROM information_schema.columns a, information_schema.columns b LIMIT 8000) pairs) numbers ORDER BY s DESC"""
    with connect() as connection:
        assert sum(len(text) for _, text in ask(connection, sql)) == 400 * 50000 + 7600


def data_frames():
    import pandas

    with connect() as connection:
        frame = pandas.read_sql("SELECT node_type, id FROM nodes", connection)
    assert list(frame.columns) == ["node_type", "id"] and len(frame) == 1, frame


def polars():
    import polars

    with connect() as connection:
        frame = polars.read_database("SELECT node_type, id, received_at FROM nodes", connection)
    assert frame.columns == ["node_type", "id", "received_at"] and frame.schema["received_at"].time_zone == "UTC", frame


QUOTIENTS = "SELECT AVG(n) AS mean, 1/3 AS third, ROUND(SUM(n)/1024, 1) AS kib FROM (SELECT 1000 n UNION ALL SELECT 2001) t"
# From MySQL 8.4.
QUOTIENT_ROW = tuple(map(decimal.Decimal, ("1500.5000", "0.3333", "2.9")))


def quotients_in_polars():
    import polars

    with connect() as connection:
        assert polars.read_database(QUOTIENTS, connection).rows() == [QUOTIENT_ROW]


def quotients_in_duckdb():
    import duckdb

    with connect() as connection, connection.cursor() as cursor:
        cursor.execute(QUOTIENTS)
        assert duckdb.from_arrow(cursor.fetch_arrow_table()).fetchall() == [QUOTIENT_ROW]


def wide_decimals():
    fits, too_wide = "9" * 38, "1" + "0" * 38
    with connect() as connection:
        assert ask(connection, f"SELECT CAST('-{fits}' AS DECIMAL(65,0))") == [(decimal.Decimal("-" + fits),)]
        refused("more than 38 digits", lambda: ask(connection, f"SELECT CAST('{too_wide}' AS DECIMAL(65,0))"))
        assert ask(connection, f"SELECT CAST('{too_wide}' AS DECIMAL(65,19))") == [(decimal.Decimal(too_wide),)]


def local_times():
    noon = "CAST('2024-02-29 12:00:00.5' AS DATETIME(6))"
    sql = f"SELECT MAX(there), MAX(here) FROM (SELECT CONVERT_TZ({noon}, '+00:00', '+02:00') AS there, {noon} AS here) t"
    with connect() as connection:
        assert ask(connection, sql) == [(NOON.replace(hour=14, tzinfo=None), NOON)]


def schemas():
    with connect() as connection:
        objects = connection.adbc_get_objects(depth="columns").read_all().to_pylist()
        tables = {
            (schema["db_schema_name"], table["table_name"]): [column["column_name"] for column in table["table_columns"]]
            for catalog in objects
            for schema in catalog["catalog_db_schemas"]
            for table in schema["db_schema_tables"]
        }
        # This schema is hidden from listings.
        sql = "SELECT table_schema, table_name, column_name FROM information_schema.columns WHERE table_schema <> 'mysql' ORDER BY 1, 2, ordinal_position"
        told = ask(connection, sql)
        columns = {}
        for schema, table, column in told:
            columns.setdefault((schema, table), []).append(column)
        assert tables == columns, set(tables) ^ set(columns)
        assert "nodes" in {name for _, name in tables}
        assert connection.adbc_get_table_types()
        info = connection.adbc_get_info()
        assert info["vendor_name"] == "Unum", info
        some = connection.adbc_get_objects(depth="tables", table_name_filter="node%").read_all().to_pylist()
        names = [t["table_name"] for c in some for s in c["catalog_db_schemas"] for t in s["db_schema_tables"]]
        assert names and all(name.startswith("node") for name in names), names


def wrong():
    with connect() as connection:
        refused("no_such_table", lambda: ask(connection, "SELECT * FROM no_such_table"))
        refused("SELEC", lambda: ask(connection, "SELEC 1"))


def changes():
    with connect() as connection:
        # Nobody fetches, and it is made all the same.
        with connection.cursor() as cursor:
            cursor.execute("SET CONFIG unum sql.queries_max = 1001 WAIT 30s")
        assert ask(connection, "SELECT count(*) FROM config_changes") == [(1,)]
        assert len(ask(connection, "SET CONFIG unum sql.queries_max = 1002 WAIT 30s")) == 1
        with connection.cursor() as cursor:
            cursor.executemany("SET CONFIG unum sql.queries_max = ? WAIT 30s", [(1003,), (1004,)])
        assert ask(connection, "SELECT count(*) FROM config_changes") == [(4,)]
        refused("row 2 of 2", lambda: connection.cursor().executemany("SET CONFIG unum sql.queries_max = ? WAIT 30s", [(1005,), (-1,)]))
        refused("SET does not persist", lambda: ask(connection, "SET time_zone = '+02:00'"))


def writes():
    with connect() as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TABLE hits (id INT PRIMARY KEY, n INT NOT NULL)")
        cursor.executemany("INSERT INTO hits VALUES (?, ?)", [(1, 0), (2, 0)])
        assert cursor.rowcount == 2, cursor.rowcount
        # Equal statements are not retries of each other.
        cursor.executemany("UPDATE hits SET n = n + 1 WHERE id = ?", [(1,), (1,), (3,)])
        assert cursor.rowcount == 2, cursor.rowcount
        for _ in range(2):
            cursor.execute("UPDATE hits SET n = n + 10")
        refused("duplicate entry", lambda: ask(connection, "INSERT INTO hits VALUES (1, 0)"))
        assert ask(connection, "SELECT * FROM hits") == [(1, 22), (2, 20)]
        cursor.execute("DROP TABLE hits")


def wishes():
    header = "adbc.flight.sql.rpc.call_header."
    with connect(**{header + "unum-schema": "information_schema", header + "unum-consistency": "stale"}) as connection:
        assert ask(connection, "SELECT schema()") == [("information_schema",)]
    refused("consistency", lambda: ask(connect(**{header + "unum-consistency": "some"}), "SELECT 1"))
    refused("500", lambda: ask(connect(**{header + "unum-timeout": "500ms"}), "SELECT sleep(20)"))
    # A session travels in its cookie.
    db = {"adbc.flight.sql.rpc.with_cookie_middleware": "true"}
    options = {"adbc.flight.sql.session.option.schema": "information_schema"}
    with flight.connect(uri, db_kwargs=db, conn_kwargs=options, autocommit=True) as connection:
        assert ask(connection, "SELECT schema()") == [("information_schema",)]


def cancel():
    with connect() as connection, connection.cursor() as cursor:
        threading.Timer(1, cursor.adbc_cancel).start()
        began = time.monotonic()
        refused("ancel", lambda: (cursor.execute("SELECT sleep(50)"), cursor.fetchall()))
        assert time.monotonic() - began < 40
        # It does not run on.
        until = time.monotonic() + 30
        while ask(connection, "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'SELECT sleep(50)%'") != [(0,)]:
            assert time.monotonic() < until, "it runs on"


def strangers():
    from pyarrow import flight as raw

    client = raw.FlightClient(uri.replace("grpc://", "grpc+tcp://"))
    for bytes_ in (b"", b"\xff" * 100, b"x" * 100000):
        for asked in (
            lambda: client.do_get(raw.Ticket(bytes_)).read_all(),
            lambda: client.get_flight_info(raw.FlightDescriptor.for_command(bytes_)),
            lambda: list(client.do_action(raw.Action("CreatePreparedStatement", bytes_))),
            lambda: list(client.do_action(raw.Action("CancelFlightInfo", bytes_ + b"\xff"))),
            lambda: client.do_put(raw.FlightDescriptor.for_command(bytes_), pa.schema([]))[0].close(),
        ):
            try:
                asked()
            except (pa.ArrowInvalid, pa.ArrowNotImplementedError, raw.FlightError, pa.ArrowException) as error:
                assert "internal error" not in str(error).lower(), error
            else:
                raise AssertionError("it was taken")


def users():
    (authority,) = more
    tls = {"adbc.flight.sql.client_option.tls_root_certs": open(authority).read()}
    ann = {"username": "ann", "password": "correct: horses", **tls}
    with connect(**ann) as connection:
        assert ask(connection, "SELECT CURRENT_USER()") == [("ann",)]
        refused("may not", lambda: ask(connection, "CREATE USER eve"))
    refused("", lambda: ask(connect(**{**ann, "password": "wrong"}), "SELECT 1"))
    refused("authentication required", lambda: ask(connect(**tls), "SELECT 1"))


def go_on():
    """As a notebook does that has a list of replicas: whoever breaks off is asked no more."""
    asks = "SELECT @@hostname FROM nodes WHERE id = 'unum_1'"
    uris = [f"grpc://{uri}:{port}" for port in more[0].split(",")]
    connection = flight.connect(uris[0], autocommit=True)
    first = ask(connection, asks)
    print("asks", flush=True)
    late, turn = time.monotonic() + 60, 0
    while True:
        assert time.monotonic() < late, "nobody else answers"
        try:
            connection = connection or flight.connect(uris[turn % len(uris)], autocommit=True)
            if ask(connection, asks) != first:
                break
        except flight.Error:
            connection, turn = None, turn + 1
    print("adbc-driver-flightsql went on")


if mode == "go-on":
    sys.exit(go_on())

failed = False
TYPES = (types, quotients_in_polars, quotients_in_duckdb, wide_decimals, local_times)
for part in {"open": (*TYPES, parameters, many_rows, large_rows_first, data_frames, polars, schemas, wrong, changes, writes, wishes, cancel, strangers), "users": (users,)}[mode]:
    try:
        part()
        print(part.__name__, "ok")
    except ModuleNotFoundError as missing:
        print(part.__name__, "not run:", missing)
    except Exception:
        failed = True
        print(part.__name__, "FAILED")
        traceback.print_exc()
sys.exit(failed)
