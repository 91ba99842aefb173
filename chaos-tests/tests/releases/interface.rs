//! Verifies that the current binaries offer everything in the last release's `interface.tsv`.
//!
//! Each line is one item, with tab-separated fields:
//!
//! | Kind | Fields |
//! |---|---|
//! | `command` | command |
//! | `flag` | command, flag, `switch` or `argument` |
//! | `short` | command, flag, short form |
//! | `value` | command, flag, accepted value |
//! | `env` | command, flag, environment variable |
//! | `setting` | key |
//! | `route` | method, path |
//! | `column` | table, column, SQL type |
//! | `source` | table that agents publish for databases, column, type |
//!
//! If `UNUM_FREEZE_DIR` is set, the test first records the current items there, unless the file exists.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::ensure;
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, Process, binary, run, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::release::{LAST_RELEASE, RELEASES};
use unum_chaos_tests::harness::source_path;

type Items = BTreeSet<String>;

/// Flag values that clap does not list in `--help`. Those that the binary accepts are recorded.
const UNLISTED_VALUES: [(&str, &str); 3] = [
    ("--config-format", "toml yaml yml ini cnf conf cfg mysql postgresql systemd redis ssh nginx"),
    ("--consistency", "linearizable bounded:5s stale"),
    ("--mysql-listen", "none"),
];

/// HTTP paths to probe in addition to those in the OpenAPI document.
const PATHS: [&str; 6] = ["/healthz", "/livez", "/metrics", "/readyz", "/v1/openapi.json", "/v1/query"];

/// Tables that exist only after the first push of an agent or a replica, without the `cluster_` prefix.
const PUSHED_TABLES: &str =
    "config hardware load node_info processes processlist raft_status slow_query statements_summary systeminfo";

#[tokio::test(flavor = "multi_thread")]
async fn released_interfaces_still_exist() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let current = current_items(&cluster.member(1).addr, &cluster.member(1).http_addr).await?;
    if let Some(dir) = std::env::var_os("UNUM_FREEZE_DIR") {
        record(Path::new(&dir), &current)?;
    }

    let mut missing = Vec::new();
    let released = std::fs::read_to_string(source_path(&format!("{RELEASES}/{LAST_RELEASE}/interface.tsv")))?;
    for item in released.lines() {
        if !current.contains(item) && !is_hidden(item)? {
            missing.push(item);
        }
    }
    assert!(missing.is_empty(), "released items were removed or changed:\n{}", missing.join("\n"));
    Ok(())
}

#[test]
fn removed_cli_commands_and_flags_are_not_mistaken_for_hidden_ones() -> anyhow::Result<()> {
    for item in [
        "command\tunum member removed",
        "flag\tunum sql\t--removed\tswitch",
        "flag\tunum sql\t--bail\targument",
        "flag\tunum sql\t--file\tswitch",
        "value\tunum sql\t--format\tremoved",
        "value\tunum agent\t--config-format\tremoved",
    ] {
        assert!(!is_hidden(item)?, "{item}");
    }
    Ok(())
}

fn record(dir: &Path, items: &Items) -> std::io::Result<()> {
    std::fs::create_dir_all(dir)?;
    match std::fs::File::create_new(dir.join("interface.tsv")) {
        Ok(mut file) => items.iter().try_for_each(|item| writeln!(file, "{item}")),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}

async fn current_items(endpoint: &str, http_address: &str) -> anyhow::Result<Items> {
    let mut items = Items::new();
    add_command("unum", &mut items)?;
    add_command("unumd", &mut items)?;
    add_catalog(endpoint, &mut items).await?;
    add_routes(http_address, &mut items)?;
    for table in unum_client::sources::tables::current::ALL {
        for (column, data_type, _) in table.columns {
            items.insert(format!("source\t{}\t{column}\t{data_type}", table.name));
        }
    }
    Ok(items)
}

/// Runs a command line with `--help` appended, so that its arguments are parsed but nothing is executed.
fn help(command_line: &str) -> anyhow::Result<Finished> {
    let words: Vec<_> = command_line.split(' ').chain(["--help"]).collect();
    run(&binary(words[0])?, &words[1..], "")
}

fn parses(command_line: &str) -> anyhow::Result<bool> {
    Ok(help(command_line)?.code == Some(0))
}

/// Whether an item that `--help` does not list is still accepted, for example as an alias.
fn is_hidden(item: &str) -> anyhow::Result<bool> {
    let has_argument = |command: &str, flag: &str| {
        for sample in ["1", "1s", "a=b", "127.0.0.1:1"] {
            if parses(&format!("{command} {flag}={sample}"))? {
                return Ok(true);
            }
        }
        anyhow::Ok(false)
    };
    match item.split('\t').collect::<Vec<_>>()[..] {
        ["command", command] => parses(command),
        ["flag", command, flag, "switch"] => Ok(!has_argument(command, flag)? && parses(&format!("{command} {flag}"))?),
        ["flag", command, flag, "argument"] => has_argument(command, flag),
        ["value", command, flag, value] => parses(&format!("{command} {flag}={value}")),
        _ => Ok(false),
    }
}

/// Adds a command, its flags and its subcommands. Relies on clap's layout but not on the descriptions.
fn add_command(command: &str, items: &mut Items) -> anyhow::Result<()> {
    let output = help(command)?;
    ensure!(output.code == Some(0), "{command} --help: {output:?}");
    items.insert(format!("command\t{command}"));
    let (mut section, mut flag, mut in_values) = ("", "", false);
    for line in output.stdout.lines() {
        let text = line.trim_start();
        let indent = line.len() - text.len();
        let Some(first) = text.split_whitespace().next() else {
            in_values = false;
            continue;
        };
        if indent == 0 {
            (section, flag) = (text, "");
        } else if section == "Commands:" && indent == 2 && first != "help" {
            add_command(&format!("{command} {first}"), items)?;
        } else if indent <= 6 && first.starts_with('-') && first != "-" {
            flag = add_flag(command, text.split("  ").next().unwrap(), items)?;
        } else if section == "Arguments:" {
            flag = "positional";
        }
        if let Some(variable) = between(text, "[env: ", &['=', ']']) {
            items.insert(format!("env\t{command}\t{flag}\t{variable}"));
        }
        let listed = text.strip_prefix("- ").filter(|_| in_values).and_then(|entry| entry.split(':').next());
        if let Some(values) = listed.or_else(|| between(text, "[possible values: ", &[']'])) {
            items.extend(values.split(", ").map(|value| format!("value\t{command}\t{flag}\t{value}")));
        }
        in_values |= text == "Possible values:";
    }
    Ok(())
}

/// Adds a flag from a synopsis such as `-f, --file <FILE>` and returns its name.
fn add_flag<'a>(command: &str, synopsis: &'a str, items: &mut Items) -> anyhow::Result<&'a str> {
    let mut names = synopsis.split([' ', ',', '[']).filter(|word| word.starts_with('-'));
    let flag = names.next_back().unwrap();
    if flag == "--help" {
        return Ok(flag);
    }
    let kind = if synopsis.contains('<') { "argument" } else { "switch" };
    items.insert(format!("flag\t{command}\t{flag}\t{kind}"));
    items.extend(names.map(|short| format!("short\t{command}\t{flag}\t{short}")));
    for value in UNLISTED_VALUES.iter().filter(|(name, _)| *name == flag).flat_map(|(_, values)| values.split(' ')) {
        if parses(&format!("{command} {flag}={value}"))? {
            items.insert(format!("value\t{command}\t{flag}\t{value}"));
        }
    }
    Ok(flag)
}

fn between<'a>(text: &'a str, start: &str, ends: &[char]) -> Option<&'a str> {
    text.split_once(start)?.1.split(ends).next()
}

/// Adds the server's settings and all columns of a cluster with one agent.
async fn add_catalog(endpoint: &str, items: &mut Items) -> anyhow::Result<()> {
    let unum = binary("unum")?;
    let dir = tempfile::tempdir()?;
    let args = ["agent", "--endpoints", endpoint, "--node-type", "app", "--id", "app_1"].map(str::to_owned);
    let _agent = Process::spawn(&unum, &args, &dir.path().join("agent.log"))?;
    let query = |sql: &str| {
        let output = run(&unum, &["sql", "--endpoints", endpoint, "--format", "tsv", "-e", sql], "")?;
        ensure!(output.code == Some(0), "{sql}: {output:?}");
        Ok(output.stdout.lines().skip(1).map(str::to_owned).collect::<Vec<_>>())
    };
    for table in PUSHED_TABLES.split(' ') {
        let sql = format!("SELECT 1 FROM unum.tables WHERE name = '{table}'");
        until(&format!("table {table} is published"), async || query(&sql).ok()?.pop()).await?;
    }
    items.extend(query("SELECT 'setting', `key` FROM cluster_config WHERE node_type = 'unum'")?);
    items.extend(query("SELECT 'column', CONCAT(table_schema, '.', table_name), column_name, column_type FROM information_schema.columns")?);
    Ok(())
}

fn add_routes(address: &str, items: &mut Items) -> anyhow::Result<()> {
    let openapi: Json = serde_json::from_str(&request(address, "GET", "/v1/openapi.json")?.1).unwrap_or_default();
    let documented = openapi["paths"].as_object().into_iter().flat_map(|paths| paths.keys().map(String::as_str));
    for path in documented.chain(PATHS) {
        for method in ["GET", "POST"] {
            if !matches!(request(address, method, path)?.0, 404 | 405) {
                items.insert(format!("route\t{method}\t{path}"));
            }
        }
    }
    Ok(())
}

/// Sends an empty request and returns the status code and body.
fn request(address: &str, method: &str, path: &str) -> anyhow::Result<(u16, String)> {
    let response = Http::new(address).send(&format!("{method} {path}"), "")?;
    Ok((response.status, String::from_utf8(response.body)?))
}
