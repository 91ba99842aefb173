//! Checks the manual: the tutorial runs, links resolve, operator terms lead to their topic, and the command-line
//! reference matches `--help`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;
use unum_chaos_tests::harness::cluster::{binary, ports};
use unum_chaos_tests::harness::host::{is_there, skip};

/// The tutorial's ports, including the peer and MySQL ports that `unumd` derives from `--listen`.
const FIRST_PORT: u16 = 7400;
const PORT_COUNT: u16 = 37;

const STEP_TIMEOUT: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(100);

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

const UPDATE_COMMAND: &str = "UNUM_DOCS_UPDATE=1 cargo test --workspace --test integration cli_reference";

/// The repository root. Resolved at run time, because several checkouts may share a target directory.
fn root() -> Result<PathBuf> {
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").context("CARGO_MANIFEST_DIR is not set")?);
    Ok(package.parent().context("the package is not in a workspace")?.to_owned())
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|actual| actual == extension)
}

/// All files under `dir`, except version control data and build output.
fn files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        let is_ignored = [".git", "target", "chaos-out", "node_modules"].iter().any(|name| path.ends_with(name));
        if kind.is_file() {
            found.push(path);
        } else if kind.is_dir() && !is_ignored && !path.join("CACHEDIR.TAG").exists() {
            found.extend(files(&path)?);
        }
    }
    found.sort();
    Ok(found)
}

/// A fenced code block.
struct Block {
    line: usize,
    language: String,
    text: String,
}

/// A Markdown page, split into fenced code blocks and everything else.
struct Page {
    prose: String,
    blocks: Vec<Block>,
}

impl Page {
    fn parse(markdown: &str) -> Self {
        let mut page = Self { prose: String::new(), blocks: Vec::new() };
        let mut lines = markdown.lines().zip(1..);
        while let Some((text, line)) = lines.next() {
            let text = text.trim_start();
            let language = text.trim_start_matches('`');
            let fence = &text[..text.len() - language.len()];
            if fence.len() >= 3 {
                let body = lines.by_ref().take_while(|(text, _)| text.trim() != fence);
                let text = body.flat_map(|(text, _)| [text, "\n"]).collect();
                page.blocks.push(Block { line, language: language.to_owned(), text });
            } else {
                page.prose.extend([text, "\n"]);
            }
        }
        page
    }

    /// The targets of inline links and of link reference definitions.
    fn links(&self) -> Vec<String> {
        let mut links = Vec::new();
        for line in self.prose.lines().map(without_code_spans) {
            let definition = line.strip_prefix('[').and_then(|rest| rest.split_once(']')?.1.strip_prefix(": "));
            let targets = line.split("](").skip(1).chain(definition);
            links.extend(targets.filter_map(|rest| rest.split([')', ' ']).next()).map(str::to_owned));
        }
        links
    }

    /// The anchors that GitHub generates for the headings.
    fn anchors(&self) -> BTreeSet<String> {
        let mut anchors = BTreeSet::new();
        for line in self.prose.lines() {
            let Some(heading) = line.trim_start_matches('#').strip_prefix(' ') else { continue };
            let slug = slug(heading);
            let (mut anchor, mut repeats) = (slug.clone(), 0);
            while !anchors.insert(anchor) {
                repeats += 1;
                anchor = format!("{slug}-{repeats}");
            }
        }
        anchors
    }
}

fn without_code_spans(mut line: &str) -> String {
    let mut kept = String::new();
    while let Some(start) = line.find('`') {
        kept.push_str(&line[..start]);
        let rest = line[start..].trim_start_matches('`');
        let delimiter = &line[start..line.len() - rest.len()];
        line = rest.split_once(delimiter).map_or(rest, |(_, after)| after);
    }
    kept + line
}

fn slug(heading: &str) -> String {
    heading.trim().to_lowercase().replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

/// A Bash session in a temporary directory. Its background jobs are killed when it is dropped.
struct Shell {
    bash: Child,
    /// Leads the session's process group and kills it when its input closes, even if the test itself was killed.
    guard: Child,
    home: TempDir,
}

impl Shell {
    fn start() -> Result<Self> {
        let home = tempfile::tempdir()?;
        let (bin, work) = (home.path().join("bin"), home.path().join("work"));
        fs::create_dir(&bin)?;
        fs::create_dir(&work)?;
        for name in ["unum", "unumd"] {
            std::os::unix::fs::symlink(binary(name)?, bin.join(name))?;
        }
        let log = File::create(home.path().join("shell.log"))?;
        let guard = Command::new("sh")
            .args(["-c", "read line; kill -s KILL 0"])
            .process_group(0)
            .stdin(Stdio::piped())
            .spawn()?;
        let bash = Command::new("bash")
            .args(["-euo", "pipefail"])
            .process_group(guard.id().try_into()?)
            .current_dir(work)
            .env_clear()
            .env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH")?))
            .env("HOME", home.path())
            // For root, the default state directory is outside HOME.
            .env("UNUM_STATE_DIR", home.path().join("state"))
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Self { bash, guard, home })
    }

    /// Runs a script once. Every foreground command must succeed.
    fn run(&mut self, script: &str) -> Result<()> {
        fs::write(self.home.path().join("step"), script)?;
        writeln!(self.bash.stdin.as_mut().context("bash has no input")?, ". ~/step </dev/null; : >~/done")?;
        let started = Instant::now();
        while fs::remove_file(self.home.path().join("done")).is_err() {
            if let Some(status) = self.bash.try_wait()? {
                bail!("a command failed ({status})");
            }
            ensure!(started.elapsed() < STEP_TIMEOUT, "timed out after {STEP_TIMEOUT:?}");
            sleep(POLL);
        }
        Ok(())
    }

    /// Repeats a query until it succeeds and prints the header and rows of `expected`. Other output is ignored.
    fn await_result(&mut self, query: &str, expected: &str) -> Result<()> {
        fn rows(table: &str) -> Vec<&str> {
            table.lines().filter(|line| line.starts_with('│')).collect()
        }
        ensure!(!rows(expected).is_empty(), "the documented result is not a table");
        let started = Instant::now();
        loop {
            self.run(&format!("({query}) >~/result || echo \"exit code $?\" >~/result"))?;
            let actual = read(&self.home.path().join("result"))?;
            if rows(&actual) == rows(expected) {
                return Ok(());
            }
            ensure!(started.elapsed() < STEP_TIMEOUT, "expected:\n{expected}actual:\n{actual}");
            sleep(POLL);
        }
    }

    /// The last lines of the session's output and of each log file.
    fn logs(&self) -> String {
        let mut report = String::new();
        for path in files(self.home.path()).unwrap_or_default().iter().filter(|path| has_extension(path, "log")) {
            let log = read(path).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            report += &format!("\n{}:\n{}\n", path.display(), lines[lines.len().saturating_sub(20)..].join("\n"));
        }
        report
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        drop(self.guard.stdin.take());
        let _ = self.guard.wait();
        let _ = self.bash.wait();
    }
}

/// Moves the documented addresses to the ports starting at `first`, preserving their offsets.
fn map_ports(script: &str, first: u16) -> Result<String> {
    let mut parts = script.split("127.0.0.1:");
    let mut mapped = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let port: u16 = part[..part.len() - rest.len()].parse().context("an address has no literal port")?;
        ensure!((FIRST_PORT..FIRST_PORT + PORT_COUNT).contains(&port), "port {port} is outside the tutorial's range");
        mapped += &format!("127.0.0.1:{}{rest}", first + (port - FIRST_PORT));
    }
    Ok(mapped)
}

#[test]
#[ignore = "slow tier: needs bash"]
fn tutorial_runs_in_order() -> Result<()> {
    if !is_there("bash") {
        skip("the tutorial needs bash");
        return Ok(());
    }
    let page = Page::parse(&read(&root()?.join("docs/TUTORIAL.md"))?);
    ensure!(page.blocks.iter().any(|block| block.language == "text"), "the tutorial has no results to check");
    let first_port = ports::free_in_a_row(PORT_COUNT)?;
    let mut shell = Shell::start()?;
    let mut blocks = page.blocks.iter().peekable();
    while let Some(Block { line, language, text }) = blocks.next() {
        ensure!(language == "sh", "docs/TUTORIAL.md:{line}: expected an sh block, found {language:?}");
        let script = map_ports(text, first_port)?;
        let outcome = match blocks.next_if(|next| next.language == "text") {
            Some(result) => shell.await_result(&script, &result.text),
            None => shell.run(&script),
        };
        outcome.with_context(|| format!("docs/TUTORIAL.md:{line}:\n{script}{}", shell.logs()))?;
    }
    shell.run("test -z \"$(jobs -pr)\"").context("the tutorial leaves processes running")
}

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
#[ignore = "slow tier"]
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
    fs::write(dir.path().join("a.rs"), "// See docs/CLI.md. Ignore https://example.com/docs/other.md")?;
    let expected = ["a.md: #code: no such heading", "a.md: b.md: no such file", "a.rs: docs/CLI.md: no such file"];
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
fn operator_terms_lead_to_their_topic() -> Result<()> {
    let root = root()?;
    let readme = read(&root.join("README.md"))?;
    let (_, table) = readme.split_once("\n## Documentation\n").context("the README has no Documentation section")?;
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
        "each of {missing:?} must appear in a row of the README's table and in the linked page"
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
    let path = root()?.join("docs/CLI.md");
    if std::env::var_os("UNUM_DOCS_UPDATE").is_some_and(|value| value == "1") {
        fs::write(&path, &page)?;
    }
    ensure!(read(&path).unwrap_or_default() == page, "docs/CLI.md is out of date; run `{UPDATE_COMMAND}`");
    Ok(())
}
