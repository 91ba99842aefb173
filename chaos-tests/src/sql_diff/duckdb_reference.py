"""Answers statements with DuckDB: one JSON string per input line, and one JSON answer per output line."""

import json
import sys

import duckdb


def answer(connection: duckdb.DuckDBPyConnection, sql: str) -> dict[str, object]:
    try:
        rows = connection.execute(sql).fetchall()
    except duckdb.Error as error:
        return {"refused": str(error)}
    return {"rows": rows}


def main() -> None:
    # NULL sorts as it does in MySQL.
    connection = duckdb.connect(config={"default_null_order": "nulls_first_on_asc_last_on_desc", "threads": 1})
    for line in sys.stdin:
        print(json.dumps(answer(connection, json.loads(line))), flush=True)


main()
