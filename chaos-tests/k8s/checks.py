"""The checks, in the order in which they run. Each leaves the installation working."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor

from .cluster import CommandError, Node
from .manual import PASSWORD

CURL = "curl --silent --show-error --fail-with-body --max-time 20 --cacert root/replicas-authority.pem"
NODE_ALERTS = "('node_down', 'database_down', 'push_rejected')"


def expect(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"expected {expected!r}, found {found!r}")


def _sql(statement: str) -> str:
    return f"unum sql --format tsv -e {shlex.quote(statement)} | tail -n +2"


def _until_rows(node: Node, statement: str, expected: str) -> None:
    node.until(
        f"{statement} returns {expected!r}", f'rows=$({_sql(statement)}); echo "$rows"; [ "$rows" = "{expected}" ]'
    )


def _pods(node: Node, app: str) -> list[str]:
    return node.sh(f"kubectl get pods -l app.kubernetes.io/name={app} -o jsonpath={{.items[*].metadata.name}}").split()


def _restart(node: Node, workload: str) -> None:
    node.sh(f"kubectl rollout restart {workload}; kubectl rollout status {workload} --timeout=9m")


def _kill(node: Node, pod: str) -> None:
    """Deletes a pod whose process cannot react, as if its Kubernetes node had failed."""
    container = node.sh(f"kubectl get pod {pod} -o jsonpath={{.status.containerStatuses[0].containerID}}")
    node.sh(f"ctr --namespace k8s.io task kill --signal STOP {container.removeprefix('containerd://')}")
    node.sh(f"kubectl delete pod {pod} --grace-period=1")


def _expect_no_alert(node: Node) -> None:
    """Resolved findings count too, because they have already woken somebody."""
    node.sh(_sql("CREATE SAMPLE"))
    findings = f"SELECT rule, node_id FROM inspection.findings WHERE rule IN {NODE_ALERTS} AND fired_at IS NOT NULL"
    expect(node.sh(_sql(findings)), "")


def image_shows_the_console_with_any_user_id(node: Node) -> None:
    image = node.sh("kubectl get statefulset unum -o jsonpath={.spec.template.spec.containers[0].image}")
    overrides = json.dumps({"spec": {"securityContext": {"runAsUser": 54321, "runAsGroup": 54321}}})
    for pod, flags, status in ("open", "--env=UNUMD_INSECURE=true", "200"), ("closed", "", "403"):
        node.sh(f"kubectl run {pod} --image={image} --overrides='{overrides}' {flags}")
        node.sh(f"kubectl wait --for=condition=Ready --timeout=5m pod/{pod}")
        url = f"http://{node.sh(f'kubectl get pod {pod} -o jsonpath={{.status.podIP}}')}:7401"
        node.until("the replica is ready", f"{CURL} {url}/readyz")
        query = f"curl --silent --output /dev/null --write-out %{{http_code}} {url}/v1/query --json"
        expect(node.sh(f"""{query} '{{"sql": "SELECT 1"}}'"""), status)
        if flags:
            node.sh(f"{CURL} {url}/ | grep app.js")
        node.sh(f"kubectl delete pod {pod}")


def every_workload_publishes(node: Node) -> None:
    counts = "SELECT CONCAT(node_type, '=', COUNT(*)) AS n FROM nodes WHERE status = 'up' GROUP BY node_type ORDER BY n"
    _until_rows(node, counts, "host=1\npostgres=1\nunum=3\nweb=2")
    _until_rows(node, "SELECT node_id, state FROM cluster_sources", "main\tok")


def certificates_cover_the_names_of_the_service(node: Node) -> None:
    domains = "", ".default", ".default.svc", ".default.svc.cluster.local"
    names = [service + domain for service in ("unum", "unum-any") for domain in domains]
    for name in [*names, "localhost", "127.0.0.1"]:
        expect(node.sh(f"{CURL} --connect-to ::unum: https://{name}:7401/readyz"), "ready")


def operator_commands_work_through_a_port_forward(node: Node) -> None:
    forward = "kubectl port-forward service/unum 7400 >/dev/null &\nexport UNUM_ENDPOINTS=127.0.0.1:7400\n"
    forward += "for _ in {1..60}; do unum status >/dev/null && break; sleep 1; done\n"
    node.sh(forward + "unum member list; unum upgrade status; unum backup save backup; unum history export export")
    node.until(
        "`unum doctor` passes", forward + "unum doctor | tee /dev/stderr | grep 'checks: 0 failed, 0 incomplete, 0 '"
    )
    endpoints = node.sh(forward + "unum token create --host db1").partition("@")[2]
    expect(sorted(endpoints.split(",")), [f"unum-{number}.unum-replicas.default.svc:7400" for number in range(3)])


def clients_fail_no_call_during_a_rolling_restart(node: Node) -> None:
    with ThreadPoolExecutor() as pool:
        clients = pool.submit(node.sh, "python3 -B /opt/trial/clients.py")
        try:
            _until_rows(node, "SELECT COUNT(DISTINCT node_id) FROM cluster_appends", "2")
            _restart(node, "statefulset/unum")
        finally:
            node.sh("touch stop")
        python, rust = clients.result().split()
    appends = "SELECT COUNT(*), COUNT(DISTINCT n) FROM cluster_appends GROUP BY node_id ORDER BY node_id"
    expect(node.sh(_sql(appends)), f"{python}\t{python}\n{rust}\t{rust}")
    _expect_no_alert(node)


def database_keeps_its_node_and_history_when_its_pod_is_replaced(node: Node) -> None:
    database = "FROM nodes WHERE node_type = 'postgres'"

    def sample() -> str:
        node.sh(_sql("CREATE SAMPLE"))
        return node.sh(_sql("SELECT MAX(sample_id) FROM history.nodes"))

    first = sample()
    for is_killed in False, True:
        epoch = node.sh(_sql(f"SELECT epoch {database}"))
        if is_killed:
            _kill(node, *_pods(node, "unum-databases"))
        else:
            _restart(node, "deployment/unum-databases")
        sample()
        _until_rows(node, f"SELECT id, status, epoch > {epoch} AND sequence > 2 {database}", "main\tup\t1")
    last = sample()

    # Every sample has the counter, and its increases add up, so no interval is lost or starts a new baseline.
    counter = "WHERE name = 'postgres.xact_commit'"
    samples = f"""SELECT COUNT(*), MAX(number) - MIN(number) FROM history.status {counter}
        AND sample_id BETWEEN {first} AND {last}"""
    count, growth = node.sh(_sql(samples)).split()
    expect(int(count), int(last) - int(first) + 1)
    increases = f"SELECT delta_kind, SUM(number) FROM deltas('status', {first}, {last}) {counter} GROUP BY delta_kind"
    expect(node.sh(_sql(increases)), f"growth\t{growth}")
    _expect_no_alert(node)


def database_agent_reloads_its_config_map(node: Node) -> None:
    node.sh(
        """sed '/id = "main"/a\\    labels = { env = "trial" }' deploy/kubernetes/database.yaml | kubectl apply -f -"""
    )
    _until_rows(node, "SELECT id FROM nodes WHERE labels LIKE '%trial%'", "main")


def _until_nodes_are_the_example_pods(node: Node) -> None:
    node.until(
        "the old pods are gone", "[ $(kubectl get pods -l app.kubernetes.io/name=unum-example -o name | wc -l) = 2 ]"
    )
    pods = "\n".join(sorted(_pods(node, "unum-example")))
    _until_rows(node, "SELECT id FROM nodes WHERE node_type = 'web' AND status <> 'removed' ORDER BY id", pods)


def replaced_pods_inherit_settings_and_leave_no_alert(node: Node) -> None:
    node.sh(_sql("SET CONFIG web log.level = 'debug' WAIT"))
    _restart(node, "deployment/unum-example")
    _restart(node, "daemonset/unum-agent")
    _until_nodes_are_the_example_pods(node)
    _until_rows(node, "SELECT value FROM cluster_config WHERE node_type = 'web'", "debug\ndebug")
    _until_rows(node, "SELECT id, status FROM nodes WHERE node_type = 'host'", "node\tup")
    _expect_no_alert(node)


def console_and_stale_reads_answer_without_a_quorum(node: Node) -> None:
    node.sh("kubectl scale statefulset unum --replicas=1; kubectl wait --for=delete --timeout=5m pod/unum-{1,2}")
    try:
        node.sh("kubectl wait --for=condition=Ready=false --timeout=5m pod/unum-0")
        stale = _sql("SELECT COUNT(*) FROM alarms WHERE alarm = 'no_leader' AND replica = 1").replace(
            "sql", "sql --endpoints unum-any:7400 --consistency stale", 1
        )
        node.until("a stale read reports the outage", f"{stale} | grep -x 1")
        node.sh(f"{CURL} https://unum-any:7401/ | grep app.js")
        query = f"{CURL} --user dba:{PASSWORD} https://unum-any:7401/v1/query --json"
        read = {"sql": "SELECT id FROM nodes WHERE node_type = 'postgres'", "timeout_ms": 3000}
        result = node.sh(f"{query} {shlex.quote(json.dumps(read | {'consistency': 'stale'}))}")
        expect(json.loads(result)["rows"], [{"id": "main"}])
        try:
            node.sh(f"{query} {shlex.quote(json.dumps(read))}")
        except CommandError as error:
            expect("quorum" in str(error), True)
        else:
            raise AssertionError("a linearizable read succeeded without a quorum")
    finally:
        node.sh("kubectl scale statefulset unum --replicas=3; kubectl rollout status statefulset unum --timeout=5m")


def config_map_is_reloaded_or_its_error_is_shown(node: Node) -> None:
    original = node.sh(r"kubectl get configmap unum -o jsonpath='{.data.unumd\.toml}'")

    def configure(lines: str) -> None:
        patch = json.dumps({"data": {"unumd.toml": f"{original}\n{lines}\n"}})
        node.sh(f"kubectl patch configmap unum --patch {shlex.quote(patch)}")

    problems = "SELECT COUNT(*) FROM cluster_agents WHERE message LIKE '%misspelled%'"
    try:
        configure("[sql]\nmisspelled = 1")
        _until_rows(node, problems, "3")
    finally:
        configure("[sql]\nslow_query_threshold_ms = 777")
    _until_rows(node, "SELECT COUNT(*) FROM cluster_config WHERE `key` LIKE 'sql.slow%' AND value = '777'", "3")
    _until_rows(node, problems, "0")


def killed_pod_leaves_no_alert_or_warning(node: Node) -> None:
    _kill(node, _pods(node, "unum-example")[0])
    _until_nodes_are_the_example_pods(node)
    _expect_no_alert(node)
    expect(node.sh("unum sql -e 'SELECT id FROM nodes' 2>&1 >/dev/null"), "")


ALL = [
    image_shows_the_console_with_any_user_id,
    every_workload_publishes,
    certificates_cover_the_names_of_the_service,
    operator_commands_work_through_a_port_forward,
    clients_fail_no_call_during_a_rolling_restart,
    database_keeps_its_node_and_history_when_its_pod_is_replaced,
    database_agent_reloads_its_config_map,
    replaced_pods_inherit_settings_and_leave_no_alert,
    console_and_stale_reads_answer_without_a_quorum,
    config_map_is_reloaded_or_its_error_is_shown,
    killed_pod_leaves_no_alert_or_warning,
]
