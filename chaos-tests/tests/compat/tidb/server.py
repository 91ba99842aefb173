"""A TiDB as far as its memory tables go: each has one row, whose values are of the types that the columns have.

Usage: server.py COLUMNS_TSV PORT [COLUMN=TEXT]...
"""

import asyncio
import re
import sys

from mysql_mimic import MysqlServer, Session
from mysql_mimic.errors import MysqlError

COLUMNS = {}
with open(sys.argv[1], encoding="utf-8") as lines:
    for line in list(lines)[1:]:
        table, _, column, data_type, _ = line.rstrip("\n").split("\t")
        COLUMNS.setdefault(table, {})[column.lower()] = data_type

COLUMNS["STATEMENTS_SUMMARY_HISTORY"] = COLUMNS["STATEMENTS_SUMMARY"]

# Values that replace the generated ones, by column name.
TEXTS = dict(argument.split("=", 1) for argument in sys.argv[3:])

# What a client asks before it asks for anything.
FIXED = {
    "SELECT @@MAX_ALLOWED_PACKET,@@WAIT_TIMEOUT": ([(67108864, 28800)], ["a", "b"]),
    "SELECT VERSION()": ([("8.0.11-TiDB-v8.5.6",)], ["VERSION()"]),
    "SELECT CURRENT_USER()": ([("unum@%",)], ["CURRENT_USER()"]),
    "SHOW GRANTS": ([("GRANT PROCESS ON *.* TO 'unum'@'%'",)], ["Grants for User"]),
    "SHOW GLOBAL STATUS LIKE 'UPTIME'": ([("Uptime", "100")], ["Variable_name", "Value"]),
    "SHOW GLOBAL VARIABLES": ([("sql_mode", "STRICT_TRANS_TABLES")], ["Variable_name", "Value"]),
    "SHOW GLOBAL STATUS": ([("Uptime", "100")], ["Variable_name", "Value"]),
}


def value(expression, columns):
    """The value of what is selected: a column, or a function of one."""
    if expression.startswith("UNIX_TIMESTAMP"):
        return "1766052000.123456"
    if expression.startswith("IF("):
        return "NO"
    name = re.search(r"\w+(?=`)|^\w+$", expression).group()
    if name.lower() in TEXTS:
        return TEXTS[name.lower()]
    data_type = columns[name.lower()]
    if "TINYINT" in data_type:
        return "1"
    if "INT" in data_type:
        return "7"
    if "DOUBLE" in data_type or "DECIMAL" in data_type:
        return "1.5"
    return f"text_of_{name.lower()}"


class Tidb(Session):
    async def handle_query(self, sql, attrs):
        if sql.upper() in FIXED:
            return FIXED[sql.upper()]
        if sql.startswith("SET ") and "div_precision_increment" in sql:
            # Versions and forks differ in their variables.
            raise MysqlError("Unknown system variable 'div_precision_increment'", code=1193)
        if sql.upper().startswith(("SET ", "COMMIT")):
            print(sql, file=sys.stderr, flush=True)
            return [], []
        if "VARIABLES_INFO" in sql:
            # CURRENT_VALUE is the session's value, and the agent's session has its own sql_mode.
            row = {"name": "sql_mode", "value": "", "standard": "ANSI", "fixed": "NO"}
            names = re.findall(r" AS (\w+)", sql)
            return [tuple(row[name] for name in names)], names
        if sql.startswith("KILL TIDB "):
            print(sql, file=sys.stderr, flush=True)
            return [], []
        asked = re.search(r"information_schema\.COLUMNS.*TABLE_NAME = '(\w+)'", sql)
        if asked:
            return [(name,) for name in COLUMNS.get(asked.group(1), {})], ["name"]
        select = re.match(r"SELECT (.*?) FROM information_schema\.`?(\w+)`?", sql)
        if select and select.group(2) in COLUMNS:
            cells = [cell.rsplit(" AS ", 1) for cell in re.split(r", (?![^()]*\))", select.group(1))]
            columns = COLUMNS[select.group(2)]
            return [tuple(value(cell[0], columns) for cell in cells)], [cell[-1].strip("`") for cell in cells]
        raise MysqlError(f"nothing is known of {sql}", code=1146)


asyncio.run(MysqlServer(session_factory=Tidb, port=int(sys.argv[2])).serve_forever())
