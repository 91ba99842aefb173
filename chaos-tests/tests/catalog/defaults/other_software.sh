# shellcheck shell=bash
# Unum's defaults fit those of the software around it.
# shellcheck source=chaos-tests/tests/catalog/defaults/common.sh
. "${BASH_SOURCE%/*}/common.sh"

case_python_node_keeps_its_connection_through_a_long_pause() {
    python3 -B - "$HTTP" <<'END'
import sys
import time

from unum_client import Node

connections = []
sys.addaudithook(lambda event, _: event == "socket.connect" and connections.append(event))
with Node(sys.argv[1], "paced", "a", interval=60) as node:
    node.push_now(timeout=30)
    opened = len(connections)
    time.sleep(12)
    node.push_now(timeout=30)
    assert 0 < opened == len(connections), (opened, connections)
END
}

case_export_reaches_a_bucket_with_object_lock() {
    python3 -B "$DIR/locked_bucket.py" "$SPARE" >stored 2>/dev/null &
    eventually curl --silent --output /dev/null "http://127.0.0.1:$SPARE/"
    sql 'CREATE SAMPLE'
    AWS_ENDPOINT=http://127.0.0.1:$SPARE AWS_ALLOW_HTTP=true AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b \
        unum history export s3://locked/unum
    grep parquet stored
}

serve "$PORT" data --single
run_cases
