//! Differential tests of random edits to stock configuration files.
//!
//! The reference parsers are `my_print_defaults`, PostgreSQL, Redis, `sshd -T`, Python's TOML and INI modules, PyYAML
//! and an nginx configuration parser. An edit must have exactly the intended effect, or be rejected with the file
//! untouched.
//!
//! Set `UNUM_FILE_CHANGES=400` for more edits, and `UNUM_FILE_SEED` for different ones.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use anyhow::{Context, bail, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::{binary, until};
use unum_chaos_tests::harness::host::{is_installed, print_line, skip};
use unum_chaos_tests::harness::source_path;
use unum_client::Program;
use unum_client::config::file::{ConfigFile, Format};
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType};

const CHANGES_DEFAULT: usize = 39;

/// A stock configuration file and its format.
struct StockFile {
    kind: &'static str,
    path: PathBuf,
    /// The program that the reference parser needs besides Python.
    needs: &'static str,
}

fn shipped() -> Vec<StockFile> {
    let here = PathBuf::from(source_path("chaos-tests"));
    let data = here.join("tests/config/config_files");
    let file = |kind, path: PathBuf, needs| StockFile { kind, path, needs };
    vec![
        file("mysql", "/etc/mysql/mariadb.conf.d/50-server.cnf".into(), "my_print_defaults"),
        file("mysql", "/etc/mysql/mariadb.cnf".into(), "my_print_defaults"),
        file("postgresql", "/usr/share/postgresql/15/postgresql.conf.sample".into(), "psql"),
        file("ssh", "/etc/ssh/sshd_config".into(), "sshd"),
        file("redis", "/etc/redis/redis.conf".into(), "redis-server"),
        file("nginx", "/etc/nginx/nginx.conf".into(), "nginx"),
        file("systemd", "/etc/systemd/system.conf".into(), "sh"),
        file("systemd", "/etc/systemd/journald.conf".into(), "sh"),
        file("ini", data.join("grafana.ini"), "sh"),
        file("yaml", data.join("kubelet.yaml"), "sh"),
        file("yaml", data.join("prometheus.yml"), "sh"),
        file("toml", data.join("tikv.toml"), "sh"),
        file("toml", here.join("../Cargo.toml"), "sh"),
    ]
}

/// A Python process that parses files with the real programs.
struct ReferenceParser {
    process: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
}

type Settings = BTreeMap<String, (String, String)>;

impl ReferenceParser {
    fn start(postgres: Option<&Postgres>) -> anyhow::Result<Self> {
        let script = PathBuf::from(source_path("chaos-tests/tests/config/config_files/judge.py"));
        let mut command = Command::new("python3");
        command.arg(script).stdin(Stdio::piped()).stdout(Stdio::piped());
        if let Some(postgres) = postgres {
            command.env("UNUM_JUDGE_POSTGRES", postgres.dir.path()).env("UNUM_JUDGE_POSTGRES_DATA", postgres.data());
        }
        let mut process = command.spawn().context("cannot start python3")?;
        let (to, from) = (process.stdin.take().context("a pipe")?, process.stdout.take().context("a pipe")?);
        Ok(Self { process, to, from: BufReader::new(from) })
    }

    /// The file's settings as the real program reads them, or its rejection message.
    fn parse(&mut self, kind: &str, path: &Path) -> anyhow::Result<Result<Settings, String>> {
        writeln!(self.to, "{kind} {}", path.display())?;
        let mut line = String::new();
        self.from.read_line(&mut line)?;
        let answer: Json =
            serde_json::from_str(&line).with_context(|| format!("the reference parser printed {line:?}"))?;
        if let Some(why) = answer["refused"].as_str() {
            return Ok(Err(why.to_owned()));
        }
        let said = answer["said"].as_object().context("an object")?.iter();
        let text = |value: &Json| value.as_str().unwrap_or_default().to_owned();
        Ok(Ok(said.map(|(key, value)| (key.clone(), (text(&value[0]), text(&value[1])))).collect()))
    }
}

impl Drop for ReferenceParser {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A PostgreSQL server used as the reference parser.
struct Postgres {
    dir: tempfile::TempDir,
    server: Option<Child>,
}

impl Postgres {
    const BIN: &str = "/usr/lib/postgresql/15/bin";

    async fn start() -> anyhow::Result<Option<Self>> {
        if !Path::new(Self::BIN).exists() || !is_installed("runuser") {
            skip("PostgreSQL's files, as PostgreSQL 15 is not installed");
            return Ok(None);
        }
        let mut postgres = Self { dir: tempfile::tempdir()?, server: None };
        let sh = |text: &str| -> anyhow::Result<()> {
            ensure!(Command::new("sh").args(["-c", text]).stdout(Stdio::null()).status()?.success(), "{text}");
            Ok(())
        };
        let (dir, data) = (postgres.dir.path().display().to_string(), postgres.data().display().to_string());
        sh(&format!("chown postgres {dir} && chmod 755 {dir}"))?;
        sh(&format!("runuser -u postgres -- {}/initdb -D {data} -A trust -N >/dev/null", Self::BIN))?;
        // Pass the server's own settings as arguments, so that file edits do not affect it.
        let command = format!("{}/postgres -D {data} -k {dir} -c listen_addresses= -c fsync=off", Self::BIN);
        let mut server = Command::new("runuser");
        server.args(["-u", "postgres", "--", "sh", "-c", &format!("exec {command}")]);
        postgres.server = Some(server.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        until("PostgreSQL answers", async || {
            let asked = Command::new("psql").args(["-h", &dir, "-U", "postgres", "-Atc", "SELECT 1"]).output().ok()?;
            asked.status.success().then_some(())
        })
        .await?;
        Ok(Some(postgres))
    }

    fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Use the server's PID, because our child is `runuser`.
        if let Ok(text) = std::fs::read_to_string(self.data().join("postmaster.pid"))
            && let Some(pid) = text.lines().next()
        {
            let _ = Command::new("kill").args(["-QUIT", pid]).status();
        }
        if let Some(server) = &mut self.server {
            let _ = server.wait();
        }
    }
}

/// Strings with special meaning in at least one format.
const ODD: [&str; 84] = [
    "",
    "x",
    "a b",
    " lead",
    "trail ",
    "it's",
    "say \"hi\"",
    "back\\slash",
    "C:\\new\\table",
    "a#b",
    "a # b",
    "a;b",
    "a ; b",
    "SET NAMES utf8 ; SET x=1",
    "#start",
    ";start",
    "ümläut",
    "日本",
    "tab\there",
    "line\nbreak",
    "yes",
    "no",
    "on",
    "off",
    "null",
    "~",
    "true",
    "1",
    "007",
    "1.50",
    "1e3",
    "1e+3",
    "1.5e3",
    ".5",
    "0x1F",
    "0o17",
    "1:30",
    "1_000",
    "2024-03-01",
    "12:30:45",
    "- a",
    "-",
    "-1",
    "? a",
    "{a: 1}",
    "[x]",
    "a: b",
    "a:b",
    "a:",
    "key=value",
    "=",
    "%d%%",
    "%h",
    "$HOME",
    "${x}",
    "`cmd`",
    "*star",
    "&amp",
    "!tag",
    "|",
    ">",
    "@at",
    "'quoted'",
    "\"quoted\"",
    "''",
    "\"",
    "'",
    "\\",
    "\\\\n",
    "\\x41",
    "a\\",
    "…",
    ".inf",
    ".nan",
    "inf",
    "nan",
    "y",
    "N",
    "<<",
    "a,b",
    "{",
    "}",
    "a\r\nb",
    "\u{7f}",
];

/// Settings that sshd prints verbatim, with sample values.
const SSH: [(&str, &[&str]); 10] = [
    ("Port", &["2222", "22", "65535", "banana"]),
    ("PermitRootLogin", &["yes", "no", "forced-commands-only"]),
    ("X11Forwarding", &["yes", "no"]),
    ("MaxAuthTries", &["3", "10"]),
    ("Banner", &["/etc/issue", "/a b/c", "/it's", "/say \"x\"", "none", "/x#y", "/x # y", "/back\\slash"]),
    ("AcceptEnv", &["LANG", "LANG LC_*"]),
    ("ClientAliveInterval", &["0", "90"]),
    ("PidFile", &["/run/sshd.pid", "/run/a b.pid"]),
    ("Subsystem", &["sftp /usr/lib/openssh/sftp-server -l INFO", "sftp internal-sftp"]),
    ("TCPKeepAlive", &["yes", "no"]),
];

/// Redis settings with valid values. An empty list means any string.
const REDIS: [(&str, &[&str]); 11] = [
    ("timeout", &["0", "90"]),
    ("tcp-keepalive", &["60", "300"]),
    ("loglevel", &["verbose", "warning"]),
    ("databases", &["16", "8"]),
    ("always-show-logo", &["yes", "no"]),
    ("proc-title-template", &["{title} {listen-addr}", "{title}"]),
    ("stop-writes-on-bgsave-error", &["yes", "no"]),
    ("slowlog-max-len", &["1", "128"]),
    ("hz", &["10", "100"]),
    ("dbfilename", &[]),
    ("appendfilename", &[]),
];

fn value(rng: &mut StdRng, kind: &str, entry: &ConfigEntry) -> String {
    if kind == "ssh" {
        let known = SSH.iter().find(|(name, _)| *name == entry.key);
        return known.map_or("yes", |(_, values)| values.choose(rng).expect("values")).to_owned();
    }
    if kind == "redis"
        && let Some((_, values)) = REDIS.iter().find(|(name, values)| *name == entry.key && !values.is_empty())
    {
        return (*values.choose(rng).expect("values")).to_owned();
    }
    let typed = rng.random_bool(0.7);
    let of_type = match &entry.data_type {
        ConfigType::Integer => Some(rng.random_range(-5..100_000).to_string()),
        ConfigType::Number => Some(format!("{}", f64::from(rng.random_range(-500..500_000)) / 100.0)),
        ConfigType::Boolean => {
            Some((*["true", "false", "on", "off", "yes", "no"].choose(rng).expect("words")).to_owned())
        }
        ConfigType::Duration => {
            Some(format!("{}{}", rng.random_range(1..90), ["ms", "s", "m"].choose(rng).expect("units")))
        }
        ConfigType::Size => {
            Some(format!("{}{}", rng.random_range(1..90), ["KB", "MiB", "GB"].choose(rng).expect("units")))
        }
        _ => None,
    };
    match of_type.filter(|_| typed) {
        Some(value) => value,
        None if rng.random_bool(0.6) => (*ODD.choose(rng).expect("texts")).to_owned(),
        None => {
            const LETTERS: [char; 24] = [
                'a', 'b', 'Z', '0', '9', ' ', '#', ';', '\'', '"', '\\', '=', ':', ',', '.', '-', '_', '/', '$', '%',
                '{', '}', 'ä', '*',
            ];
            (0..rng.random_range(1..12)).map(|_| *LETTERS.choose(rng).expect("letters")).collect()
        }
    }
}

/// The key as the reference parser reports it.
fn reference_key(kind: &str, key: &str) -> String {
    match kind {
        "ssh" => key.to_lowercase(),
        _ => key.to_owned(),
    }
}

/// Whether the reference parser read `wanted`, with the same type as `before`.
fn is_value(kind: &str, before: Option<&(String, String)>, now: &(String, String), wanted: &str) -> bool {
    let (of, text) = now;
    let truth = |text: &str| ["true", "on", "yes", "1"].contains(&text.to_lowercase().as_str());
    let type_before = before.map(|(of, _)| of.as_str());
    match (kind, of.as_str()) {
        ("toml" | "yaml", _) if type_before.is_some_and(|before| before != of && before != "NoneType") => false,
        ("toml" | "yaml", "bool") => truth(text) == truth(wanted),
        ("toml" | "yaml", "int") => text.parse::<i128>().ok() == wanted.parse().ok(),
        ("toml" | "yaml", "float") => text.parse::<f64>().ok() == wanted.parse().ok(),
        // The reference parser prints dates and times in a different format, so compare only the type.
        ("toml" | "yaml", "date" | "datetime" | "time") => true,
        ("nginx", _) => {
            let words: Vec<String> = serde_json::from_str(text).unwrap_or_default();
            words.join(" ") == wanted || words.len() > 1
        }
        // sshd prints values without their quotes.
        ("ssh", _) => text == wanted || text.replace(['"', '\\'], "") == wanted.replace(['"', '\\'], ""),
        ("mysql", _) => *text == wanted.replace("\r\n", "\n") || text == wanted,
        _ => text == wanted,
    }
}

#[derive(Default)]
struct Count {
    changed: usize,
    refused: usize,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn random_edits_apply_exactly_or_leave_the_file_unchanged() -> anyhow::Result<()> {
    if !is_installed("python3") || !Command::new("python3").args(["-c", "import yaml, tomllib"]).status()?.success() {
        skip("there is no Python with tomllib and PyYAML");
        return Ok(());
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let changes =
        number("UNUM_FILE_CHANGES").and_then(|number| usize::try_from(number).ok()).unwrap_or(CHANGES_DEFAULT);
    let seed = number("UNUM_FILE_SEED").unwrap_or(1);
    let postgres = Postgres::start().await?;
    let mut judge = ReferenceParser::start(postgres.as_ref())?;
    let has_crossplane =
        Command::new("python3").args(["-c", "import crossplane"]).stderr(Stdio::null()).status()?.success();
    let there = |shipped: &StockFile| {
        let found = shipped.path.exists()
            && (is_installed(shipped.needs) || Path::new("/usr/sbin").join(shipped.needs).exists());
        let found = found
            && (shipped.kind != "postgresql" || postgres.is_some())
            && (shipped.kind != "nginx" || has_crossplane);
        if !found {
            skip(&format!("{} ({}) or its validator is not installed", shipped.path.display(), shipped.kind));
        }
        found
    };
    let files: Vec<StockFile> = shipped().into_iter().filter(there).collect();
    // sshd refuses to run without this directory.
    let _ = std::fs::create_dir("/run/sshd");
    let dir = tempfile::tempdir()?;
    let program = Program::at(binary("unum")?);
    let mut counts: BTreeMap<String, Count> = BTreeMap::new();
    let mut faults = Vec::new();
    for turn in 0..changes {
        let shipped = &files[turn % files.len()];
        // Seed per file, so that its edits do not depend on which other files exist.
        let name = shipped.path.file_name().context("a name")?.to_string_lossy().into_owned();
        let own = name.bytes().fold(7u64, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        let round = (turn / files.len()) as u64;
        let mut rng = StdRng::seed_from_u64(seed.wrapping_mul(1_000_003) ^ own ^ (round << 32));
        let mut original = std::fs::read(&shipped.path)?;
        // Use CRLF line endings in every fourth round.
        if turn / files.len() % 4 == 3 && shipped.kind != "ssh" && !original.contains(&b'\r') {
            original = String::from_utf8(original)?.replace('\n', "\r\n").into_bytes();
        }
        let path = dir.path().join(&name);
        std::fs::write(&path, &original)?;
        let format: Format = shipped.kind.parse().map_err(anyhow::Error::msg)?;
        let mut file = ConfigFile::new(&program, path.clone(), Some(format)).map_err(anyhow::Error::msg)?;
        let entries = file.read().await.map_err(anyhow::Error::msg)?;
        let known = |entry: &&ConfigEntry| match shipped.kind {
            "ssh" => SSH.iter().any(|(name, _)| *name == entry.key),
            "redis" => REDIS.iter().any(|(name, _)| *name == entry.key),
            _ => true,
        };
        let entries: Vec<&ConfigEntry> = entries.iter().filter(known).collect();
        let entry = entries.choose(&mut rng).with_context(|| format!("{name} has no keys"))?;
        let value = value(&mut rng, shipped.kind, entry);
        let before = match judge.parse(shipped.kind, &path)? {
            Ok(said) => said,
            Err(why) => bail!("unmodified {name}: {why}"),
        };
        let outcome = file.set(&entry.key, &value).await;
        let count = counts.entry(format!("{} {name}", shipped.kind)).or_default();
        let now = std::fs::read(&path)?;
        let case = format!("{turn}: {name} {} = {value:?} ({}, was {:?})", entry.key, entry.data_type, entry.value);
        match outcome {
            Err(ConfigOutcome::Rejected(_) | ConfigOutcome::Failed(_)) => {
                count.refused += 1;
                if now != original {
                    faults.push(format!("{case}: refused, and the file was changed"));
                }
            }
            Err(other) => bail!("{case}: {other:?}"),
            Ok(_) => {
                count.changed += 1;
                let key = reference_key(shipped.kind, &entry.key);
                match judge.parse(shipped.kind, &path)? {
                    // These programs also reject invalid values, which does not mean that the syntax is broken.
                    Err(_) if ["ssh", "redis"].contains(&shipped.kind) => {}
                    Err(why) if shipped.kind == "postgresql" && why.contains("invalid name syntax") => {}
                    Err(why) => faults.push(format!("{case}: the file is broken: {why}")),
                    Ok(said) => {
                        let others = |said: &Settings| {
                            let mut others = said.clone();
                            others.remove(&key);
                            others
                        };
                        match said.get(&key) {
                            None => faults.push(format!("{case}: the reference parser did not find {key}")),
                            Some(now) if !is_value(shipped.kind, before.get(&key), now, &value) => {
                                faults.push(format!(
                                    "{case}: the reference parser read {now:?}, previously {:?}",
                                    before.get(&key)
                                ));
                            }
                            Some(_) if others(&said) != others(&before) => {
                                faults.push(format!("{case}: something else changed"));
                            }
                            Some(_) => {}
                        }
                    }
                }
            }
        }
    }
    for (name, Count { changed, refused }) in &counts {
        print_line(&format!("{name}: {changed} changed, {refused} refused"));
    }
    ensure!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
    Ok(())
}
