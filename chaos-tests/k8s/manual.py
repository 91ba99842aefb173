"""Installs everything with the commands of docs/operate/KUBERNETES.md."""

import re
import textwrap

from .cluster import REPOSITORY, Node

PASSWORD = "correct-horse"


def install(node: Node) -> None:
    page = (REPOSITORY / "docs/operate/KUBERNETES.md").read_text()
    blocks = [textwrap.dedent(block) for block in re.findall(r"```sh\n(.*?) *```", page, re.DOTALL)]
    replicas, bootstrap, *workloads = blocks
    # All replicas share one node.
    node.sh("""sed -i 's/requests: {cpu: "1", memory: 4Gi}/requests: {cpu: 100m}/' deploy/kubernetes/server.yaml""")
    node.sh(replicas)
    for number in range(3):
        node.until("the replica waits for `unum init`", f"kubectl logs unum-{number} | grep 'run `unum init` once'")
    node.sh(f"export UNUM_PASSWORD={PASSWORD}\n{bootstrap}")
    for name in "unum", "unum-any":
        node.sh(f"""echo "$(kubectl get service {name} -o jsonpath={{.spec.clusterIP}}) {name}" >>/etc/hosts""")
    node.sh("kubectl rollout status statefulset unum --timeout=5m")
    node.sh(f"""runuser -u postgres -- psql -v ON_ERROR_STOP=1 -c "CREATE EXTENSION pg_stat_statements" \
        -c "CREATE ROLE unum LOGIN PASSWORD '{PASSWORD}' IN ROLE pg_monitor" """)
    for block in workloads:
        node.sh(f"DATABASE_PASSWORD={PASSWORD}\n{block}")
