"""Checks MySQL protocol commands that drivers rarely expose, using PyMySQL's packet layer.

usage: commands.py HOST PORT
"""
import struct
import sys

try:
    import pymysql
    from pymysql.constants import COMMAND, SERVER_STATUS
    from pymysql.protocol import EOFPacketWrapper, FieldDescriptorPacket
except ModuleNotFoundError as missing:
    sys.exit(print(f"not run: {missing.name} is not installed"))

connection = pymysql.connect(host=sys.argv[1], port=int(sys.argv[2]), user="ann", database="unum")
OPEN, LAST = SERVER_STATUS.SERVER_STATUS_CURSOR_EXISTS, SERVER_STATUS.SERVER_STATUS_LAST_ROW_SENT


def until_eof(kind=pymysql.protocol.MysqlPacket):
    """Returns the packets before the next EOF packet, and its cursor flags."""
    packets = []
    while not (packet := connection._read_packet()).is_eof_packet():
        packets.append(packet if kind is type(packet) else kind(packet.get_all_data(), "utf8"))
    return packets, EOFPacketWrapper(packet).server_status & (OPEN | LAST)


def fields(table, pattern):
    connection._execute_command(COMMAND.COM_FIELD_LIST, f"{table}\0{pattern}")
    return [field.name for field in until_eof(FieldDescriptorPacket)[0]]


def prepare(sql):
    connection._execute_command(COMMAND.COM_STMT_PREPARE, sql)
    statement = connection._read_packet().get_all_data()[1:5]
    until_eof()
    return statement


def open_cursor(statement):
    connection._execute_command(COMMAND.COM_STMT_EXECUTE, statement + struct.pack("<BI", 1, 1))
    assert until_eof()[1] == OPEN


def fetch(statement, count):
    connection._execute_command(COMMAND.COM_STMT_FETCH, statement + struct.pack("<I", count))
    rows, flags = until_eof()
    return [row.get_all_data()[2] for row in rows], flags


def error_of(call):
    try:
        call()
    except pymysql.Error as error:
        return error.args[0]


assert fields("nodes", "node_t%") == ["node_type"]
assert fields("nodes", "I_") == ["id", "ip"]
assert {"id", "node_type", "status"} < set(fields("nodes", ""))

connection._execute_command(COMMAND.COM_PROCESS_INFO, b"")
connection._read_query_result()
assert connection.thread_id() in [row[0] for row in connection._result.rows]

# Two cursors are independent of each other and of other statements.
first, second = (prepare("SELECT 1 AS n UNION ALL SELECT 2 UNION ALL SELECT 3 ORDER BY n") for _ in range(2))
assert error_of(lambda: fetch(first, 1)) == 1421
open_cursor(first)
open_cursor(second)
assert fetch(first, 2) == ([1, 2], OPEN)
connection.query("SELECT 7")
assert fetch(second, 1) == ([1], OPEN)
assert fetch(first, 2) == ([3], LAST)
assert error_of(lambda: fetch(first, 1)) == 1421
open_cursor(second)
assert fetch(second, 3) == ([1, 2, 3], OPEN)
connection._execute_command(COMMAND.COM_STMT_RESET, second)
connection._read_ok_packet()
assert error_of(lambda: fetch(second, 1)) == 1421

# The replica's cursors hold at most 256 MiB, and closing one frees its share.
large = "SELECT REPEAT('x', 1000000) FROM information_schema.columns LIMIT 50"
statements = [prepare(large) for _ in range(6)]
assert [error_of(lambda statement=statement: open_cursor(statement)) for statement in statements] == [None] * 5 + [1041]
connection._execute_command(COMMAND.COM_STMT_CLOSE, statements[0])
open_cursor(statements[5])
