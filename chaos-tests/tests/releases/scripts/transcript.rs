//! The transcript format: a list of steps, each with a name, directives, a shell script and the expected lines.
//!
//! ```text
//! == TSV quotes the empty string
//! unum sql --format tsv -e "SELECT '' AS s"
//! > s\n
//! > ""\n
//! ```
//!
//! Text before the first step is a comment. The expected lines are the script's standard output, [`escaped`].
//!
//! | Directive | Effect |
//! |---|---|
//! | `@exit CODE` | The script exits with this code instead of 0. |
//! | `@http` | Each output line is a request, `METHOD PATH [BODY]`, and is replaced by the replica's response. |
//! | `@fields [KEY …]` | The output is JSON, and is replaced by its paths and types, and the values of these keys. |
//! | `@mask TEXT` | A number or hexadecimal ID after this text is replaced by `#`. |
//! | `@additions [PREFIX]` | Later releases may add lines that start with this prefix. |

use std::fmt;

use anyhow::{Context, bail};

/// The most differing lines that are reported for one step.
const DIFFERENCES_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Step {
    pub name: String,
    directives: Vec<String>,
    pub exit_code: i32,
    pub is_http: bool,
    pub fields: Option<Vec<String>>,
    masks: Vec<String>,
    additions: Option<String>,
    pub script: String,
    pub expected: Vec<String>,
}

pub(super) fn parse(text: &str) -> anyhow::Result<Vec<Step>> {
    text.split("\n== ").skip(1).map(Step::parse).collect()
}

impl Step {
    fn parse(text: &str) -> anyhow::Result<Self> {
        let mut lines = text.trim_end_matches('\n').lines().peekable();
        let mut step = Self { name: lines.next().context("a step has no name")?.to_owned(), ..Self::default() };
        while let Some(line) = lines.next_if(|line| line.starts_with('@')) {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("@exit", code) => step.exit_code = code.parse()?,
                ("@http", "") => step.is_http = true,
                ("@fields", keys) => step.fields = Some(keys.split_whitespace().map(str::to_owned).collect()),
                ("@mask", text) if !text.is_empty() => step.masks.push(text.to_owned()),
                ("@additions", prefix) => step.additions = Some(prefix.to_owned()),
                _ => bail!("{}: invalid directive {line}", step.name),
            }
            step.directives.push(line.to_owned());
        }
        for line in lines {
            match line.strip_prefix("> ") {
                Some(expected) => step.expected.push(expected.to_owned()),
                None => step.script += &format!("{line}\n"),
            }
        }
        Ok(step)
    }

    /// Applies the `@mask` directives.
    pub(super) fn masked(&self, line: String) -> String {
        self.masks.iter().fold(line, |line, mask| {
            let mut pieces = line.split(mask);
            let first = pieces.next().unwrap_or_default().to_owned();
            pieces.fold(first, |masked, piece| {
                let text = piece.trim_start_matches(' ');
                let rest = text.trim_start_matches(|c: char| c.is_ascii_hexdigit() || c == '-');
                let number = if rest.len() < text.len() { "#" } else { "" };
                format!("{masked}{mask}{}{number}{rest}", &piece[..piece.len() - text.len()])
            })
        })
    }

    /// Compares the exit code and output of a run with the expected ones. Empty if they are compatible.
    pub(super) fn differences(&self, actual: &[String]) -> Vec<String> {
        let expected = [&[format!("exit {}", self.exit_code)], &self.expected[..]].concat();
        let is_addition = |line: &String| {
            self.additions.as_ref().is_some_and(|prefix| line.starts_with(prefix)) && !expected.contains(line)
        };
        let actual: Vec<String> = actual.iter().filter(|line| !is_addition(line)).cloned().collect();
        if actual == expected {
            return Vec::new();
        }
        let missing = expected.iter().filter(|line| !actual.contains(line)).map(|line| format!("- {line}"));
        let new = actual.iter().filter(|line| !expected.contains(line)).map(|line| format!("+ {line}"));
        let differences: Vec<_> = missing.take(DIFFERENCES_MAX).chain(new.take(DIFFERENCES_MAX)).collect();
        match differences.is_empty() {
            true => vec![format!("the order or number of lines changed:\n{}", actual.join("\n"))],
            false => differences,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "== {}", self.name)?;
        self.directives.iter().try_for_each(|directive| writeln!(f, "{directive}"))?;
        write!(f, "{}", self.script)?;
        self.expected.iter().try_for_each(|line| writeln!(f, "> {line}"))
    }
}

/// Splits text into lines, and escapes backslashes and invisible characters, including each line's ending.
pub(super) fn escaped(text: &str) -> Vec<String> {
    let escape = |c: char| match c {
        '\\' | '\0'..='\u{1f}' | '\u{7f}'..='\u{a0}' | '\u{2000}'..='\u{206f}' | '\u{feff}' => {
            c.escape_default().to_string()
        }
        c => c.to_string(),
    };
    text.split_inclusive('\n').map(|line| line.chars().map(escape).collect()).collect()
}

#[test]
fn only_declared_differences_are_tolerated() {
    let exact = "@mask rev\n> a\\n\n> rev #\\n";
    let extensible = "@additions x\n> a\\n\n> x1\\n";
    for (step, code, output, is_compatible) in [
        (exact, 0, "a\nrev 12\n", true),
        (exact, 1, "a\nrev 12\n", false),
        (exact, 0, "a\r\nrev 12\n", false),
        (exact, 0, "a\nrev 12", false),
        (exact, 0, "a\nrev \n", false),
        (exact, 0, "rev 12\na\n", false),
        (exact, 0, "a\na\nrev 12\n", false),
        (extensible, 0, "a\nx0\nx1\n", true),
        (extensible, 0, "a\nb\nx1\n", false),
        (extensible, 0, "a\nx2\n", false),
    ] {
        let step = Step::parse(&format!("name\n{step}")).unwrap();
        let mut lines = vec![format!("exit {code}")];
        lines.extend(escaped(output).into_iter().map(|line| step.masked(line)));
        assert_eq!(step.differences(&lines).is_empty(), is_compatible, "{output:?}");
    }
}
