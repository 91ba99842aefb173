//! Tests of MySQL drivers and gRPC clients in other programming languages.

use std::path::Path;

use anyhow::{Context, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Setup, run};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::{source_path, third_party};

const SCRIPTS: &str = "tests/clients/mysql_clients";

/// The manual page with the gRPC example. The test takes the example from this page, so that the documented code stays
/// correct.
const PAGE: &str = include_str!("../../../docs/reference/CLIENTS.md");

/// A test client in one language: its command and prerequisites.
struct Program {
    language: &'static str,
    command: Vec<String>,
    probes: Vec<Vec<String>>,
}

/// The programs whose prerequisites are installed. The others are reported as skipped.
fn programs() -> Vec<Program> {
    let clients = third_party::clients_dir().display().to_string();
    let expand = |words: &[&str]| -> Vec<String> {
        words.iter().map(|word| word.replace("CLIENTS", &clients).replace("SCRIPTS", SCRIPTS)).collect()
    };
    let program = |language, command: &[&str], probes: &[&[&str]]| Program {
        language,
        command: expand(command),
        probes: probes.iter().map(|probe| expand(probe)).collect(),
    };
    let rust = "CLIENTS/rust/debug/unum-sqlx-client";
    let all = [
        program("Python", &["python3", "SCRIPTS/clients.py"], &[&["python3", "-c", "import mysql.connector, pymysql"]]),
        program("Rust", &[rust], &[&["test", "-x", rust]]),
        program("Go", &["go", "-C", "SCRIPTS/go", "run", "."], &[&["go", "-C", "SCRIPTS/go", "list", "-deps", "."]]),
        program(
            "Java",
            &["java", third_party::JAVA_QUICK_START, "-cp", "CLIENTS/java/*", "SCRIPTS/java/Clients.java"],
            &[&["java", "-version"], &["test", "-d", "CLIENTS/java"]],
        ),
        program(
            "Node",
            &["env", "NODE_PATH=CLIENTS/node/node_modules", "node", "SCRIPTS/node/clients.js"],
            &[&["node", "--version"], &["test", "-d", "CLIENTS/node/node_modules"]],
        ),
        program("PHP", &["php", "SCRIPTS/clients.php"], &[&["php", "--ri", "mysqli"], &["php", "--ri", "pdo_mysql"]]),
    ];
    all.into_iter().filter(|program| !program.probes.iter().any(|probe| skip_unless(probe))).collect()
}

/// Runs every installed client program with `args`.
fn run_all(args: &[&str]) -> anyhow::Result<()> {
    let mut failed = Vec::new();
    for program in programs() {
        let Program { language, command, .. } = program;
        let (program, before) = command.split_first().context("a program")?;
        let before: Vec<&str> = before.iter().map(String::as_str).collect();
        let asked = run(Path::new(program), &[&before, args].concat(), "")?;
        third_party::show_output(&format!("{language}\n{}", asked.stdout));
        if asked.code != Some(0) {
            failed.push(format!("{language}\n{}{}", asked.stdout, asked.stderr));
        }
    }
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_drivers_run_queries() -> anyhow::Result<()> {
    let cluster = third_party::cluster_with_a_node().await?;
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').context("a port")?;
    run_all(&[host, port])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_drivers_authenticate_over_tls() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    third_party::wait_for_node(&cluster).await?;
    let root = cluster.client_of_all()?;
    root.query("CREATE USER ann IDENTIFIED BY 'correct: horses'").await?;
    root.query("GRANT reader TO ann").await?;
    root.query("GRANT NODE_ADMIN TO ann").await?;
    let authority =
        cluster.authority.clone().context("the cluster has no CA")?.issue("user/root")?.join("replicas-authority.pem");
    let (host, port) = cluster.member(1).mysql_addr.split_once(':').context("a port")?;
    run_all(&[host, port, "correct: horses", &authority.to_string_lossy()])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_drivers_survive_leader_failure() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    third_party::wait_for_node(&cluster).await?;
    for program in programs() {
        let told = third_party::verify_failover(&mut cluster, &program.command, |member| &member.mysql_addr).await?;
        eprintln!("{}\n{told}", program.language);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn documented_python_grpc_example_runs() -> anyhow::Result<()> {
    if skip_unless(&["python3", "-c", "import grpc, grpc_tools, pyarrow"]) {
        return Ok(());
    }
    let shown = PAGE.split("```").find(|part| part.starts_with("python") && part.contains("import grpc,"));
    let (program, answer) =
        (shown.context("the page has a program")?, PAGE.split("```").find(|part| part.contains("\npushed\n")));
    let cluster = Cluster::start(1).await?;
    let dir = tempfile::tempdir()?;
    let script = dir.path().join("clients.py");
    std::fs::write(&script, program.trim_start_matches("python"))?;
    let protos = &source_path("proto/proto");
    let asked = run(Path::new("python3"), &[&script.to_string_lossy(), &cluster.endpoints()[0], protos], "")?;
    ensure!(asked.code == Some(0), "{}", asked.stderr);
    let is_shown = answer.context("the page lacks the program's output")?.ends_with(&asked.stdout);
    ensure!(is_shown && asked.stdout.starts_with("pushed\n"), "{}", asked.stdout);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn grpc_tools_discover_the_services() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    third_party::python(&source_path("chaos-tests/tests/clients/grpc_clients/tools.py"), &[&cluster.endpoints()[0]])
}
