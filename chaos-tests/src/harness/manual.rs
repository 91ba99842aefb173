//! Reads the pages of the manual, and runs their commands.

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

use super::cluster::{binary, poll_pause};

const STEP_TIMEOUT: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(100);

/// The documented ports, including the peer and MySQL ports that `unumd` derives from `--listen`.
const FIRST_PORT: u16 = 7400;
pub const PORT_COUNT: u16 = 37;

/// The languages of the blocks that a tutorial shows but does not run.
const ILLUSTRATIONS: [&str; 8] = ["console", "go", "ini", "nginx", "python", "rust", "sql", "toml"];

/// The repository root. Resolved at run time, because several checkouts may share a target directory.
pub fn root() -> Result<PathBuf> {
    Ok(std::fs::canonicalize(super::source_path("."))?)
}

pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Whether the file name ends in `.extension`.
pub fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|actual| actual == extension)
}

/// All files under `dir`, except version control data and build output.
pub fn files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        let is_ignored =
            [".git", "target", "chaos-out", "node_modules", "__pycache__"].iter().any(|name| path.ends_with(name));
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
pub struct Block {
    /// The line number of the opening fence.
    pub line: usize,
    /// The word after the opening fence.
    pub language: String,
    /// The contents.
    pub text: String,
}

/// A Markdown page, split into fenced code blocks and everything else.
pub struct Page {
    prose: String,
    /// The code blocks, in order.
    pub blocks: Vec<Block>,
}

impl Page {
    /// Splits a page.
    pub fn parse(markdown: &str) -> Self {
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
    pub fn links(&self) -> Vec<String> {
        let mut links = Vec::new();
        for line in self.prose.lines().map(without_code_spans) {
            let definition = line.strip_prefix('[').and_then(|rest| rest.split_once(']')?.1.strip_prefix(": "));
            let targets = line.split("](").skip(1).chain(definition);
            links.extend(targets.filter_map(|rest| rest.split([')', ' ']).next()).map(str::to_owned));
        }
        links
    }

    /// The anchors that GitHub generates for the headings.
    pub fn anchors(&self) -> BTreeSet<String> {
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

/// The anchor of a heading.
pub fn slug(heading: &str) -> String {
    heading.trim().to_lowercase().replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

/// Moves the documented addresses to the ports starting at `first`, preserving their offsets.
pub fn map_ports(script: &str, first: u16) -> Result<String> {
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

/// A Bash session in a temporary directory. Its background jobs are killed when it is dropped.
pub struct Shell {
    bash: Child,
    /// A watchdog process that leads the session's process group. It kills the group when its own stdin closes, which
    /// happens even if the test is killed.
    guard: Child,
    home: TempDir,
}

impl Shell {
    /// Starts a session with its own home directory, and with `unum` and `unumd` in its path.
    pub fn start() -> Result<Self> {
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
    pub fn run(&mut self, script: &str) -> Result<()> {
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

    /// Like [`Self::run`], but returns the standard output.
    pub fn output(&mut self, script: &str) -> Result<String> {
        self.run(&format!("{{\n{script}\n}} >~/output")).with_context(|| format!("{script}{}", self.logs()))?;
        read(&self.home.path().join("output"))
    }

    /// Repeats a query until it succeeds and prints the header and rows of `expected`. Other output is ignored.
    pub fn await_result(&mut self, query: &str, expected: &str) -> Result<()> {
        fn rows(table: &str) -> Vec<&str> {
            table.lines().filter(|line| line.starts_with('│')).collect()
        }
        ensure!(!rows(expected).is_empty(), "the documented result is not a table");
        let started = Instant::now();
        loop {
            let checked = Instant::now();
            self.run(&format!("({query}) >~/result || echo \"exit code $?\" >~/result"))?;
            let actual = read(&self.home.path().join("result"))?;
            if rows(&actual) == rows(expected) {
                return Ok(());
            }
            ensure!(started.elapsed() < STEP_TIMEOUT, "expected:\n{expected}actual:\n{actual}");
            sleep(poll_pause(started, checked));
        }
    }

    /// Runs a page's `sh` blocks, after `map` has changed their addresses. One that a `text` block follows is repeated
    /// until it has that result.
    pub fn follow(&mut self, page: &str, map: impl Fn(&str) -> Result<String>) -> Result<()> {
        let blocks = Page::parse(&read(&root()?.join(page))?).blocks;
        ensure!(blocks.iter().any(|block| block.language == "text"), "{page} has no results to check");
        let mut blocks = blocks.iter().peekable();
        while let Some(Block { line, language, text }) = blocks.next() {
            if language != "sh" {
                ensure!(ILLUSTRATIONS.contains(&language.as_str()), "{page}:{line}: this block would not be checked");
                continue;
            }
            let script = map(text)?;
            let outcome = match blocks.next_if(|next| next.language == "text") {
                Some(result) => self.await_result(&script, &result.text),
                None => self.run(&script),
            };
            outcome.with_context(|| format!("{page}:{line}:\n{script}{}", self.logs()))?;
        }
        Ok(())
    }

    /// The last lines of the session's output and of each log file.
    pub fn logs(&self) -> String {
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
