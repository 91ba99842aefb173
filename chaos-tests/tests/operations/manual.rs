//! Checks the manual: links resolve, operator terms lead to their topic, and the command-line reference matches `--help`.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::binary;
use unum_chaos_tests::harness::manual::{Page, files, has_extension, read, root, slug};

/// Terms that operators search for.
const OPERATOR_TERMS: [&str; 25] = [
    "alert",
    "at rest",
    "audit",
    "authentication",
    "authorization",
    "backup",
    "bootstrap",
    "CA",
    "disaster recovery",
    "DNS",
    "expiry",
    "failover",
    "firewall",
    "health check",
    "install",
    "monitoring",
    "mTLS",
    "quorum",
    "quota",
    "rate limit",
    "RBAC",
    "retention",
    "rotation",
    "troubleshooting",
    "upgrade",
];

const UPDATE_COMMAND: &str = "UNUM_DOCS_UPDATE=1 cargo test --workspace --test areas cli_reference";

/// Checks a link in the file `from`. External links are not followed.
fn check_link(from: &Path, link: &str) -> Result<()> {
    if link.contains(':') {
        return Ok(());
    }
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
    ensure!(target.exists(), "{link}: no such file");
    if !anchor.is_empty() && has_extension(&target, "md") {
        ensure!(Page::parse(&read(&target)?).anchors().contains(anchor), "{link}: no such heading");
    }
    Ok(())
}

/// The manual pages that a source file mentions, with their anchors, relative to the repository root.
fn mentioned_pages(source: &str) -> Vec<&str> {
    source
        .split(|c: char| !c.is_ascii_alphanumeric() && !"/._-#".contains(c))
        .map(|word| word.trim_matches(['.', '/']))
        .filter(|word| word.starts_with("docs/") && (word.ends_with(".md") || word.contains(".md#")))
        .collect()
}

/// One line for each broken link or page reference under `root`.
fn broken_links(root: &Path) -> Result<Vec<String>> {
    let (readme, mut broken) = (root.join("README.md"), Vec::new());
    for path in files(root)? {
        // A release's fixtures name the pages of that release.
        if path.starts_with(root.join("server/tests/releases")) && !has_extension(&path, "rs") {
            continue;
        }
        let bytes = fs::read(&path)?;
        let text = String::from_utf8_lossy(&bytes);
        let errors: Vec<_> = if has_extension(&path, "md") {
            Page::parse(&text).links().iter().filter_map(|link| check_link(&path, link).err()).collect()
        } else {
            mentioned_pages(&text).iter().filter_map(|page| check_link(&readme, page).err()).collect()
        };
        let name = path.strip_prefix(root)?.display();
        broken.extend(errors.iter().map(|error| format!("{name}: {error}")));
    }
    Ok(broken)
}

#[test]
#[ignore = "gate tier"]
fn links_resolve() -> Result<()> {
    let broken = broken_links(&root()?)?;
    ensure!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
    Ok(())
}

#[test]
fn broken_links_are_detected() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let page = "# The `a_b` (c)\n## The a_b c\n```sh\n# code\n[ignored](x)\n```\n\
                ``[ignored](`x)`` [`ok`](#the-a_b-c) [ok](a.md#the-a_b-c-1) [bad](#code)\n[bad]: b.md\n";
    fs::write(dir.path().join("a.md"), page)?;
    fs::write(dir.path().join("a.rs"), "// See docs/reference/CLI.md. Ignore https://example.com/docs/other.md")?;
    let expected =
        ["a.md: #code: no such heading", "a.md: b.md: no such file", "a.rs: docs/reference/CLI.md: no such file"];
    assert_eq!(broken_links(dir.path())?, expected);
    Ok(())
}

/// An acronym must match a whole word exactly. Other terms match the start of a word, in any case.
fn mentions(text: &str, term: &str) -> bool {
    let words: Vec<_> =
        text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty()).collect();
    if term.contains(char::is_uppercase) {
        return words.contains(&term);
    }
    format!(" {}", words.join(" ")).to_lowercase().contains(&format!(" {term}"))
}

#[test]
fn manual_index_links_each_common_operations_term_to_a_page_that_mentions_it() -> Result<()> {
    let root = root()?.join("docs");
    let table = read(&root.join("README.md"))?;
    let mut missing = OPERATOR_TERMS.to_vec();
    for row in table.lines().filter(|line| line.starts_with('|')) {
        for link in Page::parse(row).links() {
            // `links_resolve` reports missing pages.
            let page = read(&root.join(link.split('#').next().unwrap_or_default())).unwrap_or_default();
            let visible = row.replace(&link, "");
            missing.retain(|term| !(mentions(&visible, term) && mentions(&page, term)));
        }
    }
    ensure!(
        missing.is_empty(),
        "each of {missing:?} must appear in a row of the manual's index and in the linked page"
    );
    Ok(())
}

/// The name and `--help` output of a command, followed by those of all its subcommands.
fn help_texts(program: &str, subcommands: &[&str]) -> Result<Vec<(String, String)>> {
    let name = [&[program], subcommands].concat().join(" ");
    // clap prints the current values of environment variables.
    let output = Command::new(binary(program)?).args(subcommands).arg("--help").env_clear().output()?;
    ensure!(output.status.success(), "{name} --help failed: {}", String::from_utf8_lossy(&output.stderr));
    let help: String = String::from_utf8(output.stdout)?.lines().flat_map(|line| [line.trim_end(), "\n"]).collect();
    let mut texts = vec![(name, help.clone())];
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).map_while(|line| line.strip_prefix("  "));
    for child in listed.filter_map(|line| line.split(' ').next()).filter(|child| !["", "help"].contains(child)) {
        texts.extend(help_texts(program, &[subcommands, &[child]].concat())?);
    }
    Ok(texts)
}

#[test]
fn cli_reference_is_current() -> Result<()> {
    let mut page = format!(
        "# Command-line reference\n\n<!-- Do not edit. To regenerate: {UPDATE_COMMAND} -->\n\n\
         This page is generated from `--help`. `unum` is the client and agent, and `unumd` is the server.\n\
         A flag marked `[env: NAME=]` can also be set with that environment variable.\n\n"
    );
    let mut sections = String::new();
    for program in ["unum", "unumd"] {
        let texts = help_texts(program, &[])?;
        ensure!(texts.len() > 1, "{program} --help lists no commands");
        for (name, help) in texts {
            let depth = name.matches(' ').count();
            page += &format!("{}- [{name}](#{})\n", "  ".repeat(depth), slug(&name));
            sections += &format!("\n{} {name}\n\n```text\n{help}```\n", "#".repeat(depth + 2));
        }
    }
    page += &sections;
    let path = root()?.join("docs/reference/CLI.md");
    if std::env::var_os("UNUM_DOCS_UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, &page)?;
    }
    ensure!(read(&path).unwrap_or_default() == page, "docs/reference/CLI.md is out of date; run `{UPDATE_COMMAND}`");
    Ok(())
}
