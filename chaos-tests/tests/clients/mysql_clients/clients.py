"""What programs in Python do with a MySQL server, done with a replica.

usage: clients.py HOST PORT [PASSWORD CA]   prints a line a client: its name, its version, and what came of it
       clients.py HOST PORT,PORT,…          says "asks", and goes on until another one than the first answers
"""
import asyncio, datetime, decimal, importlib.metadata, ssl, sys, time, traceback

host, ports = sys.argv[1], [int(port) for port in sys.argv[2].split(",")]
port = ports[0]
user = "ann"
password, ca = (sys.argv[3:] + ["", ""])[:2]

VALUES = [
    ("18446744073709551615", 2**64 - 1),
    ("-9223372036854775807 - 1", -(2**63)),
    ("1.50", decimal.Decimal("1.50")),
    ("1e300", 1e300),
    ("'ä🦀\\0'", "ä🦀\0"),
    ("NULL", None),
    ("CAST('2024-02-29 23:59:59.5' AS DATETIME(6))", datetime.datetime(2024, 2, 29, 23, 59, 59, 500000)),
    ("DATE '2024-02-29'", datetime.date(2024, 2, 29)),
    ("REPEAT('x', 1000000)", "x" * 1000000),
]
SELECT = "SELECT " + ", ".join(sql for sql, _ in VALUES)
ROW = tuple(value for _, value in VALUES)


def connected(module, **more):
    open = lambda password: module.connect(host=host, port=port, user=user, password=password, database="unum", **tls(module), **more)
    if password:
        try:
            open("wrong")
            raise AssertionError("a wrong password came in")
        except module.Error as error:
            assert 1045 in (error.args[0], getattr(error, "errno", 0)), error
    return open(password)


def tls(module):
    if not ca:
        return {}
    return {"ssl_ca": ca, "ssl_verify_identity": True} if module.__name__.startswith("mysql") else {"ssl": {"ca": ca}}


def engine():
    import pymysql, sqlalchemy
    url = sqlalchemy.URL.create("mysql+pymysql", user, password, host, port, "unum")
    return sqlalchemy.create_engine(url, connect_args=tls(pymysql))


def asks(connection, missing):
    """What every library of Python's DB-API does."""
    cursor = connection.cursor()
    cursor.execute(SELECT)
    row = tuple(cursor.fetchone())
    assert row == ROW, [pair for pair in zip(row, ROW) if pair[0] != pair[1]]
    cursor.execute("SELECT id FROM nodes WHERE node_type = %s AND sequence >= %s", ("unum", 0))
    assert list(cursor.fetchall()) == [("unum_1",)]
    cursor.execute("SELECT a.ordinal_position FROM information_schema.columns a, information_schema.columns b LIMIT 100000")
    assert len(cursor.fetchall()) == 100000
    try:
        cursor.execute("SELECT * FROM nope")
        raise AssertionError("there is no such table")
    except missing as error:
        assert error.args[0] == 1146 or getattr(error, "errno", 0) == 1146, error
    connection.commit()
    cursor.close()
    connection.close()


def pymysql():
    import pymysql
    try:
        connected(pymysql).cursor().execute("SELECT '" + "x" * 20_000_000 + "'")
        raise AssertionError("so large a packet was taken")
    except pymysql.Error as error:
        assert error.args[0] == 1153, error
    asks(connected(pymysql), pymysql.err.ProgrammingError)


def mysql_connector(pure):
    import mysql.connector
    connection = connected(mysql.connector, use_pure=pure)
    prepared = connection.cursor(prepared=True)
    prepared.execute("SELECT %s, %s, %s", (7, "ä", 1.5))
    assert prepared.fetchone() == (7, "ä", 1.5)
    prepared.close()
    asks(connection, mysql.connector.errors.ProgrammingError)
    # The connector runs SHOW WARNINGS after every reply that has a warning count, including that of SHOW WARNINGS.
    connection = connected(mysql.connector, use_pure=pure, get_warnings=True)
    cursor = connection.cursor()
    cursor.execute("SELECT 1 / FLOOR(RAND())")
    assert cursor.fetchall() == [(None,)]
    assert [code for _, code, _ in cursor.warnings] == [1365], cursor.warnings
    cursor.execute("SHOW WARNINGS")
    assert [code for _, code, _ in cursor.fetchall()] == [1365] and not cursor.warnings


def aiomysql():
    import aiomysql

    async def run():
        context = ssl.create_default_context(cafile=ca) if ca else None
        connection = await aiomysql.connect(host=host, port=port, user=user, password=password, db="unum", ssl=context)
        cursor = await connection.cursor()
        await cursor.execute(SELECT)
        assert await cursor.fetchone() == ROW
        connection.close()

    asyncio.run(run())


def sqlalchemy():
    import sqlalchemy
    seen = sqlalchemy.inspect(engine())
    assert {"unum", "information_schema"} <= set(seen.get_schema_names())
    tables = sqlalchemy.MetaData()
    # What the catalog makes itself are views.
    tables.reflect(bind=engine(), views=True)
    assert "node_type" in tables.tables["nodes"].c
    with engine().connect() as connection:
        nodes = tables.tables["nodes"]
        assert connection.execute(sqlalchemy.select(nodes.c.id).where(nodes.c.node_type == "unum")).scalar() == "unum_1"


def sqlalchemy_writes():
    from sqlalchemy import Boolean, Column, DateTime, Integer, MetaData, String, Table, exc, orm

    class Base(orm.DeclarativeBase):
        pass

    class Owner(Base):
        __tablename__ = "owners"
        id = Column(Integer, primary_key=True, autoincrement=False)
        team = Column(String(20), nullable=False)
        on_call = Column(Boolean)
        since = Column(DateTime)

    autocommit, since = engine().execution_options(isolation_level="AUTOCOMMIT"), datetime.datetime(2024, 2, 29, 1, 2, 3)
    Base.metadata.create_all(autocommit)
    with orm.Session(autocommit) as session:
        session.add_all([Owner(id=1, team="it's ä", on_call=True, since=since), Owner(id=2, team="b")])
        session.commit()
        session.get(Owner, 1).on_call = False
        session.delete(session.get(Owner, 2))
        session.commit()
    reflected = Table("owners", MetaData(), autoload_with=autocommit)
    assert list(reflected.primary_key.columns.keys()) == ["id"]
    with engine().connect() as in_transaction:
        try:
            in_transaction.execute(reflected.delete())
            raise AssertionError("a write in a transaction ran")
        except exc.OperationalError as error:
            assert "autocommit" in str(error), error
        assert in_transaction.execute(reflected.select()).all() == [(1, "it's ä", False, since)]
    Base.metadata.drop_all(autocommit)


def pandas():
    import pandas
    frame = pandas.read_sql("SELECT id, sequence FROM nodes", engine())
    assert list(frame.id) == ["unum_1"] and frame.sequence.dtype.kind in "iu", frame.dtypes


def go_on():
    """As an application does that has a list of servers: whoever breaks off is asked no more."""
    import mysql.connector, pymysql
    ways = {
        "PyMySQL": lambda port: pymysql.connect(host=host, port=port, user=user),
        "mysql-connector-python": lambda port: mysql.connector.connect(host=host, port=port, user=user, use_pure=True),
    }

    def ask(connection):
        cursor = connection.cursor()
        cursor.execute("SELECT @@hostname FROM nodes WHERE id = 'unum_1'")
        return cursor.fetchone()[0]

    asking = {name: way(port) for name, way in ways.items()}
    first = {name: ask(connection) for name, connection in asking.items()}
    print("asks", flush=True)
    late, turn = time.monotonic() + 60, 0
    for name, connection in asking.items():
        while True:
            assert time.monotonic() < late, f"{name}: nobody else answers"
            try:
                connection = connection or ways[name](ports[turn % len(ports)])
                if ask(connection) != first[name]:
                    break
            except (pymysql.Error, mysql.connector.Error):
                connection, turn = None, turn + 1
        print(name, "went on")


if len(ports) > 1:
    go_on()
    sys.exit()

CLIENTS = [
    ("PyMySQL", "pymysql", pymysql),
    ("mysql-connector-python, pure", "mysql-connector-python", lambda: mysql_connector(True)),
    ("mysql-connector-python, C", "mysql-connector-python", lambda: mysql_connector(False)),
    ("aiomysql", "aiomysql", aiomysql),
    ("SQLAlchemy", "sqlalchemy", sqlalchemy),
    ("SQLAlchemy's writes", "sqlalchemy", sqlalchemy_writes),
    ("pandas", "pandas", pandas),
]

failed = False
for name, package, client in CLIENTS:
    try:
        version = importlib.metadata.version(package)
    except importlib.metadata.PackageNotFoundError:
        print(f"{name}: not run: {package} is not installed")
        continue
    try:
        client()
        print(f"{name} {version}: ok")
    except ImportError as error:
        print(f"{name} {version}: not run: {error}")
    except Exception:
        failed = True
        print(f"{name} {version}: FAILED\n{traceback.format_exc()}")
sys.exit(failed)
