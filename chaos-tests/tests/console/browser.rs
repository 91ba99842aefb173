//! Browser tests of the web console. This module starts the clusters; the tests are in `server/console/test/browser`.

mod fleet;
mod programs;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Process, Setup, binary, ports, run, until_in};
use unum_chaos_tests::harness::databases::{Database, Kind, unavailable};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::{source_path, third_party};

const CONSOLE: &str = "server/console";

const PASSWORD: &str = "correct horse";

/// How long one file of browser tests may take.
const TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn every_page_works_in_chromium_on_three_replicas() -> Result<()> {
    if skips() {
        return Ok(());
    }
    let (cluster, authority) = Cluster::start_secured(3).await?;
    create_user(&cluster, "ann", "admin").await?;
    create_user(&cluster, "bob", "reader").await?;
    let root = cluster.client_of_all()?;
    let _fleet = fleet::start(&root).await?;

    let certificates = authority.dir_of("replica/1").display().to_string();
    let mut args = vec![PASSWORD.to_owned(), fleet::HOSTILE.to_owned(), certificates, ports::free()?.to_string()];
    for member in &cluster.members {
        args.push(format!("https://{}={}", member.http_addr, cluster.process(member.id)?.id()));
    }
    run_browser_tests(&cluster, "cluster", args).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_new_replica_shows_empty_states() -> Result<()> {
    if skips() {
        return Ok(());
    }
    let cluster = third_party::cluster_with_a_node().await?;
    run_browser_tests(&cluster, "empty", vec![format!("http://{}", cluster.member(1).http_addr)]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn programs_show_their_own_tables_and_no_database_panels() -> Result<()> {
    if skips() {
        return Ok(());
    }
    let (cluster, _authority) = Cluster::start_secured(1).await?;
    create_user(&cluster, "ann", "admin").await?;
    create_user(&cluster, "bob", "SELECT ON cluster_idle").await?;
    programs::push(&cluster.client_of_all()?).await?;
    let url = format!("https://{}", cluster.member(1).http_addr);
    run_browser_tests(&cluster, "programs", vec![url, PASSWORD.to_owned(), fleet::HOSTILE.to_owned()]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn services_show_their_requests_changes_and_verdicts() -> Result<()> {
    run_as_admin_of_one_replica("services").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn actions_show_their_statements_and_exact_results() -> Result<()> {
    run_as_admin_of_one_replica("actions").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replicas_share_a_logout_and_show_the_loss_of_quorum() -> Result<()> {
    if skips() {
        return Ok(());
    }
    let (cluster, _authority) = Cluster::start_secured(3).await?;
    create_user(&cluster, "ann", "admin").await?;
    let mut args = vec![PASSWORD.to_owned()];
    for member in &cluster.members {
        args.push(format!("https://{}={}", member.http_addr, cluster.process(member.id)?.id()));
    }
    run_browser_tests(&cluster, "replicas", args).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn incidents_on_real_databases_are_charted_and_explained() -> Result<()> {
    if skips() || unavailable().inspect(|why| skip(why)).is_some() {
        return Ok(());
    }
    let (cluster, postgres, mariadb) = tokio::try_join!(
        Cluster::start(1),
        Database::start(Kind::Postgres, &[]),
        Database::start(Kind::Mariadb, &["--innodb-lock-wait-timeout=600"]),
    )?;
    let args = vec![
        format!("http://{}", cluster.member(1).http_addr),
        cluster.endpoints().join(","),
        binary("unum")?.display().to_string(),
        cluster.dir().display().to_string(),
        postgres.port.to_string(),
        mariadb.port.to_string(),
    ];
    run_browser_tests(&cluster, "incidents", args).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn kills_end_queries_and_sessions_on_mysql_and_postgresql() -> Result<()> {
    if skips() {
        return Ok(());
    }
    let (cluster, postgres, mysql) = tokio::try_join!(
        Cluster::start(1),
        Database::start_current(Kind::Postgres, &[]),
        Database::start_current(Kind::Mysql, &[]),
    )?;
    let (Some(postgres), Some(mysql)) = (postgres, mysql) else { return Ok(()) };
    let args = vec![
        format!("http://{}", cluster.member(1).http_addr),
        cluster.endpoints().join(","),
        binary("unum")?.display().to_string(),
        cluster.dir().display().to_string(),
        postgres.port.to_string(),
        mysql.port.to_string(),
    ];
    run_browser_tests(&cluster, "kills", args).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_session_is_renewed_while_it_is_used_and_then_expires() -> Result<()> {
    if skips() || Setup::clocks_unavailable().inspect(|why| skip(why)).is_some() {
        return Ok(());
    }
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, clocks: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    create_user(&cluster, "ann", "admin").await?;
    let url = format!("https://{}", cluster.member(1).http_addr);
    let clock = cluster.member(1).clock.as_ref().context("the replica has no clock file")?;
    run_browser_tests(&cluster, "expiry", vec![url, PASSWORD.to_owned(), clock.display().to_string()]).await
}

async fn run_as_admin_of_one_replica(name: &str) -> Result<()> {
    if skips() {
        return Ok(());
    }
    let (cluster, _authority) = Cluster::start_secured(1).await?;
    create_user(&cluster, "ann", "admin").await?;
    let url = format!("https://{}", cluster.member(1).http_addr);
    run_browser_tests(&cluster, name, vec![url, PASSWORD.to_owned()]).await
}

async fn create_user(cluster: &Cluster, user: &str, grant: &str) -> Result<()> {
    let root = cluster.client_of_all()?;
    root.query(&format!("CREATE USER {user} IDENTIFIED BY '{PASSWORD}'")).await?;
    root.query(&format!("GRANT {grant} TO {user}")).await?;
    Ok(())
}

/// Reports a skip if a prerequisite is missing.
fn skips() -> bool {
    let has_packages = Path::new(&source_path(CONSOLE)).join("node_modules/playwright-core").exists();
    let packages = (!has_packages).then(|| "the console's packages are not installed; run .ci/console".to_owned());
    missing(false, &["node", "chromium", "nginx"]).or(packages).inspect(|why| skip(why)).is_some()
}

/// Compiles and runs `test/browser/{name}.test.ts`.
async fn run_browser_tests(cluster: &Cluster, name: &str, args: Vec<String>) -> Result<()> {
    let node = Path::new("node");
    // Node.js finds the packages only from inside the console's directory.
    let console = source_path(CONSOLE);
    let out = format!("{console}/.out/{name}");
    let built = run(node, &[&format!("{console}/scripts/build-tests.js"), &out], "")?;
    ensure!(built.code == Some(0), "{}", built.stderr);

    let mut words = vec!["--enable-source-maps".to_owned(), "--test-reporter=spec".to_owned()];
    words.push(format!("{out}/browser/{name}.test.js"));
    words.extend(args);
    let mut tests = Process::spawn(node, &words, &cluster.dir().join("browser.log"))?;
    let ended = until_in(TIMEOUT, "the browser tests end", async || tests.ended().unwrap()).await;
    eprintln!("{}", tests.log());
    ensure!(ended?.0 == Some(0), "the browser tests failed");
    Ok(())
}
