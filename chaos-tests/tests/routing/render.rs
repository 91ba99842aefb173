//! The rules of `unum render` and `unum wait`, with shell commands in place of a proxy.

use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Process, until, until_in};
use unum_chaos_tests::harness::query::{reaches, texts};

use super::{Backends, path, read, start, until_file_is, until_logged, write};

const ADDRESSES: &str = "SELECT address FROM cluster_checks ORDER BY address";
const LIST: &str = "{% for row in rows %}{{ row.address }};{% endfor %}";
const ROUTES: &str = "SELECT address FROM last_known.routes ORDER BY address";

/// Renders a query's addresses to the file `out`.
fn render(cluster: &Cluster, sql: &str, more: &[&str]) -> Result<Process> {
    let (template, output) = (write(cluster, "list.j2", LIST)?, path(cluster, "out"));
    let args = ["render", "-e", sql, "--template", &template, "--output", &output, "--min-interval", "0s"];
    start(cluster, "render", &[&args, more].concat())
}

async fn cluster_with(size: u64, addresses: &[&str]) -> Result<(Cluster, Backends)> {
    let cluster = Cluster::start(size).await?;
    let mut backends = Backends::new(&cluster.client_of_all()?, "api", "a")?;
    backends.set(addresses).await?;
    Ok((cluster, backends))
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_fail_at_once_and_leave_nothing_behind() -> Result<()> {
    let (cluster, _) = cluster_with(1, &["a"]).await?;
    let (output, directory) = (path(&cluster, "out"), path(&cluster, ""));
    let (template, sql_file) = (path(&cluster, "t.j2"), path(&cluster, "q.sql"));
    for (sql, text, more, expected) in [
        (ADDRESSES, "\n{% for row in rows %}", &[][..], "t.j2, line 2: syntax error"),
        (ADDRESSES, "\n\n{{ rows[0].adress }}", &[], "t.j2, line 3: undefined value"),
        ("-- Backends\nSELECT address\nFROM cluster_checks WHERE (", LIST, &[], "Line: 3"),
        ("-- Backends\nSELECT adress FROM cluster_checks", LIST, &[], "q.sql: unknown column adress at line 2"),
        ("SELECT address FROM cluster_cheks", LIST, &[], "cluster_cheks"),
        ("DROP NODE api/a", LIST, &[], "q.sql"),
        (ADDRESSES, LIST, &["--address", "adress"], "no column adress"),
        ("SELECT address, node_id FROM cluster_checks", LIST, &["--publish", "routes"], "the column node_id"),
        (ADDRESSES, LIST, &["--output", "/nonexistent/out"], "/nonexistent/out cannot be written"),
        (ADDRESSES, LIST, &["--output", &directory], "not a regular file"),
        (ADDRESSES, LIST, &["--output", &template], "would overwrite the template"),
    ] {
        write(&cluster, "t.j2", text)?;
        write(&cluster, "q.sql", sql)?;
        let default = if more.contains(&"--output") { &[][..] } else { &["--output", &output] };
        let ended = cluster.unum(&[&["render", "-f", &sql_file, "--template", &template], default, more].concat())?;
        assert!(ended.code == Some(1) && ended.stderr.contains(expected), "{expected}: {}", ended.stderr);
    }
    assert!(!std::fs::exists(output)?);
    assert_eq!(texts(&cluster.client(1)?, "SELECT id FROM nodes WHERE node_type <> 'unum'").await?, ["a"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn once_reloads_only_on_a_change_and_undoes_a_failed_one() -> Result<()> {
    let (cluster, mut backends) = cluster_with(1, &["a", "b; c"]).await?;
    // As an editor on Windows saves them.
    let template = write(&cluster, "t.j2", "\u{feff}{% for row in rows %}\r\n{{ row.address }}\r\n{% endfor %}\r\n")?;
    let sql = write(&cluster, "q.sql", &format!("\u{feff}-- Backends\r\n{ADDRESSES};\r\n"))?;
    let once =
        |more: &[&str]| cluster.unum(&[&["render", "--once", "-f", &sql, "--template", &template], more].concat());
    let printed = once(&[])?;
    assert_eq!(printed.stdout, "a\n", "{}", printed.stderr);
    assert!(printed.stderr.contains(r#"skipped a row because address is not a plain word"#), "{}", printed.stderr);

    let (output, reloads) = (path(&cluster, "out"), path(&cluster, "reloads"));
    let reload = format!("cat {output} >>{reloads}");
    for _ in 0..2 {
        assert_eq!(once(&["--output", &output, "--reload", &reload])?.code, Some(0));
    }
    assert_eq!(read(&reloads), "a\n");

    backends.set(&["b"]).await?;
    let failed = once(&["--output", &output, "--reload", "echo broken >&2; exit 3"])?;
    assert!(failed.code == Some(1) && failed.stderr.contains("broken"), "{}", failed.stderr);
    assert_eq!(read(&output), "a\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn file_survives_an_empty_result_and_a_failed_check() -> Result<()> {
    let (cluster, mut backends) = cluster_with(1, &["a"]).await?;
    let (client, output, reloads) = (cluster.client(1)?, path(&cluster, "out"), path(&cluster, "reloads"));
    let (check, reload) = (format!("! grep bad {output}"), format!("echo \"$(cat {output})\" >>{reloads}"));
    let renderer = render(&cluster, ADDRESSES, &["--check", &check, "--reload", &reload])?;
    until_file_is(&reloads, "a;\n", &renderer).await?;

    let problems = "SELECT LEFT(message, 21) FROM cluster_agents WHERE node_type = 'render'";
    for (addresses, problem) in [(&[][..], "stale: the result is "), (&["a", "bad"], "stale: --check failed")] {
        backends.set(addresses).await?;
        reaches(&client, problems, &[problem]).await?;
        until_file_is(&output, "a;", &renderer).await?;
    }

    // A skipped row changes the result, but not the file.
    backends.set(&["a", "x\ny"]).await?;
    reaches(&client, "SELECT CONCAT(status, row_count, skipped_count) FROM cluster_rendered_file", &["up11"]).await?;
    backends.set(&["b"]).await?;
    until_file_is(&reloads, "a;\nb;\n", &renderer).await?;
    reaches(&client, problems, &[]).await?;

    assert_eq!(renderer.terminate(Duration::from_secs(10))?, Some(0));
    backends.set(&[]).await?;
    until_file_is(&output, "", &render(&cluster, ADDRESSES, &["--allow-empty"])?).await
}

#[tokio::test(flavor = "multi_thread")]
async fn row_stays_published_until_a_reload_succeeds_even_across_a_restart() -> Result<()> {
    let (cluster, mut backends) = cluster_with(1, &["a", "b"]).await?;
    let (client, output, gate) = (cluster.client(1)?, path(&cluster, "out"), write(&cluster, "gate", "")?);
    let args = ["--publish", "routes", "--reload", &format!("test -e {gate}")];
    let renderer = render(&cluster, ADDRESSES, &args)?;
    until_logged(&renderer, "the file is in force").await?;
    assert_eq!(texts(&client, ROUTES).await?, ["a", "b"]);

    std::fs::remove_file(&gate)?;
    backends.set(&["b", "c"]).await?;
    until_file_is(&output, "b;c;", &renderer).await?;
    assert_eq!(texts(&client, ROUTES).await?, ["a", "b", "c"]);

    renderer.kill()?;
    backends.set(&["c", "d"]).await?;
    let renderer = render(&cluster, ADDRESSES, &args)?;
    until_file_is(&output, "c;d;", &renderer).await?;
    let wait = ["wait", "-e", "SELECT address FROM last_known.routes WHERE address <= ? ORDER BY 1", "--param", "b"];
    let late = cluster.unum(&[&wait[..], &["--timeout", "2s"]].concat())?;
    assert_eq!((late.code, late.stdout.as_str()), (Some(5), "{\"address\": \"a\"}\n{\"address\": \"b\"}\n"));

    write(&cluster, "gate", "")?;
    let done = cluster.unum(&wait)?;
    assert_eq!((done.code, done.stdout.as_str(), done.stderr.as_str()), (Some(0), "", ""));
    assert_eq!(texts(&client, ROUTES).await?, ["c", "d"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn row_that_leaves_before_it_is_published_never_reaches_the_file() -> Result<()> {
    let (cluster, mut backends) = cluster_with(1, &["a"]).await?;
    let (output, reloads) = (path(&cluster, "out"), path(&cluster, "reloads"));
    let args = ["--publish", "routes", "--reload", &format!("cat {output} >>{reloads}")];
    let renderer = render(&cluster, ADDRESSES, &args)?;
    until_file_is(&reloads, "a;", &renderer).await?;
    renderer.kill()?;

    // The row `gone` leaves the result at the very revision that publishes it.
    let sql = "SELECT address FROM cluster_checks
               WHERE address NOT IN (SELECT address FROM last_known.routes WHERE address = 'gone') ORDER BY address";
    backends.set(&["b", "gone"]).await?;
    let renderer = render(&cluster, sql, &args)?;
    until("a second reload", async || (read(&reloads) != "a;").then_some(())).await?;
    assert_eq!(read(&reloads), "a;b;", "{}", renderer.log());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rule_fires_while_the_reload_keeps_failing() -> Result<()> {
    let (cluster, _) = cluster_with(1, &["a"]).await?;
    let (client, gate) = (cluster.client(1)?, path(&cluster, "gate"));
    let _renderer = render(&cluster, ADDRESSES, &["--id", "lb1", "--reload", &format!("cat {gate}")])?;
    let findings = async || {
        tokio::time::sleep(Duration::from_secs(2)).await;
        client.query("CREATE SAMPLE").await.unwrap();
        let sql = "SELECT CONCAT(node_id, ' ', value) FROM inspection.findings
                   WHERE `rule` = 'render_failing' AND state = 'firing'";
        texts(&client, sql).await.unwrap()
    };
    let finding = until_in(Duration::from_secs(120), "the rule fires", async || findings().await.pop()).await?;
    assert!(finding.starts_with("lb1 --reload failed with exit status: 1: cat: "), "{finding}");

    write(&cluster, "gate", "")?;
    until("the finding ends", async || findings().await.is_empty().then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn result_without_a_quorum_only_creates_a_missing_file_and_ends_no_wait() -> Result<()> {
    let (mut cluster, mut backends) = cluster_with(3, &["a"]).await?;
    reaches(&cluster.client(1)?, ADDRESSES, &["a"]).await?;
    let output = write(&cluster, "out", "newer;")?;
    (2..=3).try_for_each(|id| cluster.kill(id))?;
    until("the quorum is lost", async || (!cluster.answers(1).await).then_some(())).await?;

    let renderer = render(&cluster, ADDRESSES, &["--publish", "routes"])?;
    until_logged(&renderer, "the cluster has no quorum").await?;
    assert_eq!(read(&output), "newer;");
    std::fs::remove_file(&output)?;
    until_file_is(&output, "a;", &renderer).await?;

    let waited =
        cluster.unum(&["wait", "-e", "SELECT 1 FROM cluster_checks WHERE address = 'b'", "--timeout", "12s"])?;
    assert!(waited.code == Some(5) && waited.stderr.contains("no current result"), "{}", waited.stderr);

    (2..=3).try_for_each(|id| cluster.spawn(id))?;
    cluster.wait_until_answers(1).await?;
    backends.set(&["b"]).await?;
    until_file_is(&output, "b;", &renderer).await?;
    reaches(&cluster.client(1)?, ROUTES, &["b"]).await
}
