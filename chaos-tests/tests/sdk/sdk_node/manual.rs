//! The code in the README and the SDK's pages. `.ci/outside` builds it as a dependency of other projects.

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{binary, ports};
use unum_chaos_tests::harness::host::{missing, skip};
use unum_chaos_tests::harness::manual::{PORT_COUNT, Page, Shell, map_ports, read, root};

const EXAMPLES: &[&str] = &[
    "client/node/examples/quick_start.rs",
    "client/node/examples/worker.rs",
    "client/node/examples/nested.rs",
    "client/node/examples/proxy.rs",
    "client/node/examples/backend.rs",
    "client/node/examples/measured_service.rs",
    "client/examples/decode.rs",
    "client/go/examples/service/main.go",
    "client/go/examples/follow/main.go",
    "client/python/examples/quick_start.py",
    "client/python/examples/decode.py",
    "client/python/examples/follow.py",
    "client/python/examples/flask_service.py",
    "client/python/examples/gunicorn.conf.py",
    "client/python/examples/asgi_service.py",
    "client/python/examples/celery_service.py",
    "client/python/examples/measured_service.py",
    "client/python/examples/django_service/__init__.py",
    "client/python/examples/django_service/settings.py",
    "client/python/examples/django_service/unum.py",
    "client/python/examples/django_service/urls.py",
    "client/python/examples/django_service/wsgi.py",
];

fn unindented(code: &str) -> String {
    code.lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

#[test]
fn code_in_the_manual_is_quoted_from_the_examples() -> Result<()> {
    let root = root()?;
    let examples = EXAMPLES.iter().map(|path| Ok(unindented(&read(&root.join(path))?))).collect::<Result<Vec<_>>>()?;
    // The Python package's own tests run the first block of its page.
    let pages = [
        ("README.md", 0),
        ("docs/START.md", 0),
        ("docs/PUBLISH.md", 0),
        ("docs/QUERY.md", 0),
        ("docs/FOLLOW.md", 0),
        ("docs/CONFIGURE.md", 0),
        ("docs/reference/SDK.md", 0),
        ("docs/reference/LIVE-QUERIES.md", 0),
        ("docs/reference/PYTHON.md", 1),
    ];
    for (page, skipped) in pages {
        let mut blocks = Page::parse(&read(&root.join(page))?).blocks.split_off(skipped);
        // The workspace does not have aws-lc-rs, so only `.ci/outside` can compile the line that installs it.
        blocks.retain(|block| !block.text.contains("aws_lc_rs"));
        blocks.retain(|block| ["go", "rust", "python"].contains(&block.language.as_str()));
        assert!(!blocks.is_empty(), "{page}");
        for block in blocks {
            let code = unindented(&block.text);
            let is_quoted = |example: &String| code.split("\n\n").all(|part| example.contains(part));
            assert!(examples.iter().any(is_quoted), "{page}:{} is in none of {EXAMPLES:?}", block.line);
        }
    }
    Ok(())
}

#[test]
#[ignore = "gate tier"]
fn first_page_and_the_examples_run_as_written() -> Result<()> {
    if let Some(why) = missing(false, &["bash", "python3"]) {
        skip(&why);
        return Ok(());
    }
    let (mut shell, port) = (Shell::start()?, ports::free_in_a_row(PORT_COUNT)?);
    let example = |name: &str| binary(&format!("examples/{name}")).map(|path| format!("'{}'", path.display()));
    let package = root()?.join("client/python");
    shell.run(&format!("export PYTHONDONTWRITEBYTECODE=1 UNUM_SRC='{}'", root()?.display()))?;
    for name in ["quick_start.py", "decode.py"] {
        let code = map_ports(&read(&package.join("examples").join(name))?, port)?;
        shell.run(&format!("cat >{name} <<'EOF'\n{code}EOF\n"))?;
    }
    shell.follow("docs/START.md", |script| map_ports(script, port))?;
    shell.run(&format!("{} >web_1.log &", example("quick_start")?))?;
    shell.await_result("unum sql -e 'SELECT COUNT(*) AS n FROM cluster_queues'", "│ n │\n│ 2 │\n")?;
    for decode in [example("decode")?, "python3 decode.py".to_owned()] {
        assert_eq!(shell.output(&decode)?, "mail: 15\n", "{decode}");
    }
    for name in ["worker", "nested"] {
        assert!(shell.output(&example(name)?)?.starts_with("pushed at revision"), "{name}");
    }
    Ok(())
}
