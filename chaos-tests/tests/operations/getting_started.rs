//! Follows the installation page and the tutorials, with real PostgreSQL and nginx servers. Only addresses are changed.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::ports;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::manual::{PORT_COUNT, Page, Shell, map_ports, read, root};
use unum_chaos_tests::harness::source_path;

use crate::agent::add_database::require_passwords;

const CONSOLE: &str = "server/console";

/// The ports of the tutorial's proxy and backends, each with one in the replicas' range that they do not use.
const SERVICE_PORTS: [(&str, &str); 5] =
    [(":8080", ":7403"), (":8081", ":7404"), (":8082", ":7405"), (":8083", ":7407"), (":8084", ":7408")];

async fn postgres() -> Result<Option<Database>> {
    let has_packages = Path::new(&source_path(CONSOLE)).join("node_modules/playwright-core").exists();
    let packages = (!has_packages).then(|| "the console's packages are not installed; run .ci/console".to_owned());
    if let Some(why) = missing(false, &["bash", "node", "chromium"]).or(packages) {
        skip(&why);
        return Ok(None);
    }
    let database = Database::start_current(Kind::Postgres, &[]).await?;
    database.iter().try_for_each(require_passwords)?;
    Ok(database)
}

fn map_database(script: &str, database: &Database) -> String {
    script.replace("localhost:5432", &format!("localhost:{}", database.port))
}

/// The commands in the code blocks of a section.
fn commands(page: &str, heading: &str) -> Result<Vec<String>> {
    let text = read(&root()?.join(page))?;
    let section = text.split("\n## ").find(|section| section.starts_with(heading)).context("no such section")?;
    let blocks = Page::parse(section).blocks;
    let commands: Vec<_> =
        blocks.iter().flat_map(|block| block.text.lines()).map(|line| line.trim().to_owned()).collect();
    ensure!(
        commands.iter().all(|line| !line.contains([';', '|', '$']) && !line.contains("&&")),
        "one command per line"
    );
    Ok(commands)
}

/// Runs `server/console/test/browser/first-database.test.ts`.
fn check_console(shell: &mut Shell, name: &str, arguments: &str) -> Result<()> {
    let console = source_path(CONSOLE);
    let out = format!("{console}/.out/{name}");
    let test = format!("node --test-reporter=spec '{out}/browser/first-database.test.js' {arguments}");
    shell.output(&format!("node '{console}/scripts/build-tests.js' '{out}'\n{test} >browser.log")).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn three_commands_show_postgres_in_the_console() -> Result<()> {
    let Some(database) = postgres().await? else { return Ok(()) };
    let commands = commands("docs/operate/INSTALL.md", "Run without systemd")?;
    assert!(commands.len() <= 3, "{commands:?}");
    let (mut shell, port) = (Shell::start()?, ports::free_in_a_row(PORT_COUNT)?);
    let defaults = "export UNUM_ENDPOINTS=127.0.0.1:7400 UNUMD_LISTEN=127.0.0.1:7400 UNUMD_HTTP_LISTEN=127.0.0.1:7401";
    shell.output(&map_ports(defaults, port)?)?;
    shell.output(&map_database(&commands.join("\n"), &database))?;
    // A chart needs two samples of the database. A busy machine can delay the samples, so accept any pair that is less
    // than a full sampling interval apart.
    let early = "SELECT COUNT(*) > 0 AS early FROM deltas('status', NOW() - INTERVAL 1 HOUR, NOW()) \
                 WHERE node_type = 'postgres' AND interval_s BETWEEN 1 AND 30";
    shell.await_result(&format!("unum sql -e \"{early}\""), "│ early │\n│     1 │\n")?;
    let url = shell.output(r"sed -n 's|.* console=\([^ ]*\)/ .*|\1|p' unumd.log")?;
    check_console(&mut shell, "readme", url.trim())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_secure_cluster_with_a_database_and_a_login_takes_eight_commands() -> Result<()> {
    let Some(database) = postgres().await? else { return Ok(()) };
    let commands = commands("docs/operate/INSTALL.md", "Set up a secure cluster")?;
    assert!(commands.len() <= 8, "{commands:?}");
    let replicas = map_ports("127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420", ports::free_in_a_row(PORT_COUNT)?)?;
    // The database host shares no file or variable with the workstation.
    let (mut workstation, mut host, mut printed) = (Shell::start()?, Shell::start()?, String::new());
    workstation.output(r#"export UNUM_PASSWORD="it's \\ secret""#)?;
    for (number, command) in commands.iter().enumerate() {
        let command = command.split(" #").next().unwrap().replace("10.0.0.1,10.0.0.2,10.0.0.3", &replicas);
        if let Some(token) = printed.lines().find(|line| line.starts_with("unum_enroll_")) {
            let background = if command.starts_with("unum agent") { " 2>agent.log &" } else { "" };
            host.output(&(map_database(&command, &database).replace("TOKEN", token) + background))?;
        } else if command.starts_with("unumd") {
            workstation.output(&format!("(cd cluster/replica-{number}; exec {command} 2>unumd.log) &"))?;
        } else {
            // Use a long timeout, because a real user would wait for the replicas to start before running the command.
            let timeout = if command.starts_with("unum setup") { "" } else { " --timeout 2m" };
            printed += &workstation.output(&(command + timeout))?;
        }
    }
    let nodes = "SELECT node_type FROM nodes WHERE id LIKE 'db1%' AND status = 'up' ORDER BY 1";
    workstation.await_result(&format!("unum sql -e \"{nodes}\""), "│ node_type │\n│ host      │\n│ postgres  │\n")?;
    let login = printed.lines().find_map(|line| line.strip_prefix("log in as ")?.strip_suffix('/')?.split_once(" at "));
    let (user, url) = login.context("no login was printed")?;
    check_console(&mut workstation, "secure", &format!("{url} {user}"))
}

#[test]
#[ignore = "area tier"]
fn tutorial_runs_in_order() -> Result<()> {
    if let Some(why) = missing(false, &["bash", "python3", "go", "nginx", "curl"]) {
        skip(&why);
        return Ok(());
    }
    let (mut shell, first_port) = (Shell::start()?, ports::free_in_a_row(PORT_COUNT)?);
    let map = |script: &str| {
        let moved = SERVICE_PORTS.iter().fold(script.to_owned(), |script, (from, to)| script.replace(from, to));
        map_ports(&moved, first_port)
    };
    // The session has its own home directory, but Go must use the caches that `.ci/go` has filled.
    for name in ["GOCACHE", "GOMODCACHE"] {
        let value = String::from_utf8(Command::new("go").args(["env", name]).output()?.stdout)?;
        shell.run(&format!("export {name}='{}'", value.trim()))?;
    }
    shell.run(&format!("export GOFLAGS=-buildvcs=false PYTHONDONTWRITEBYTECODE=1 UNUM_SRC='{}'", root()?.display()))?;
    let program = map(&read(&root()?.join("client/python/examples/quick_start.py"))?)?;
    shell.run(&format!("cat >quick_start.py <<'EOF'\n{program}EOF\n"))?;

    for page in ["START", "PUBLISH", "QUERY", "FOLLOW", "CONFIGURE", "OPERATE"] {
        shell.follow(&format!("docs/{page}.md"), map)?;
    }
    shell.run("test -z \"$(jobs -pr)\"").context("the tutorial leaves processes running")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn database_tutorial_runs_in_order() -> Result<()> {
    let Some(database) = Database::start_current(Kind::Postgres, &[]).await? else { return Ok(()) };
    let (mut shell, first_port) = (Shell::start()?, ports::free_in_a_row(PORT_COUNT)?);
    let map = |script: &str| -> Result<String> { Ok(map_database(&map_ports(script, first_port)?, &database)) };
    shell.follow("docs/databases/TUTORIAL.md", map)?;
    shell.run("test -z \"$(jobs -pr)\"").context("the tutorial leaves processes running")
}
