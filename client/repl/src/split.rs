//! Splitting of input into statements and meta commands.
//!
//! It recognizes only MySQL's quotes and comments, so that a `;` inside them does not end a statement. Like the
//! mysql client, it also recognizes that client's commands between statements.

/// One unit of input: a statement or a meta command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    /// A statement without its terminator.
    Statement {
        sql: String,
        /// Terminated by `\G`, which selects expanded display.
        vertical: bool,
    },
    /// A line that begins with `\` or `.`: not SQL.
    Meta(String),
    /// The rest of the input, in which a `/*` comment is not closed.
    UnclosedComment {
        /// The line on which the comment starts.
        line: usize,
        /// The text, from the start of the interrupted statement.
        text: String,
    },
}

/// The result of splitting input into parts.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Split {
    /// In input order. Comment-only parts are omitted.
    pub parts: Vec<Part>,
    /// The 1-based starting line of each part.
    pub lines: Vec<usize>,
    /// Whether the last statement was ended, no quote or comment is open, and the delimiter is `;`.
    pub complete: bool,
}

/// The scanner's lexical state.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LexerState {
    Sql,
    Quote(char),
    LineComment,
    /// Inside a block comment that starts at this offset.
    BlockComment(usize),
}

/// A command of the mysql client. It needs no delimiter.
#[derive(Clone, Copy)]
enum Command {
    /// Another name for this meta command.
    Meta(&'static str),
    Delimiter,
    /// A display setting that has no effect on results.
    Ignored,
    /// The replica runs or rejects the line.
    Statement,
}

/// The command at the start of a text, the length of its name, and the rest of its line.
fn command(text: &str) -> Option<(Command, usize, &str)> {
    const NAME_BYTES_MAX: usize = 16;
    let word =
        text[..text.floor_char_boundary(NAME_BYTES_MAX)].split(|c: char| c.is_whitespace() || c == ';').next()?;
    let rest = || text[word.len()..].split(['\n', '\r']).next().unwrap_or_default();
    let has_argument = || rest().trim_start().starts_with(|c: char| !"#-/".contains(c));
    let command = match word.to_ascii_lowercase().as_str() {
        "exit" | "quit" => Command::Meta("\\q"),
        "source" | "\\." => Command::Meta("\\i"),
        "status" => Command::Meta("\\s"),
        "delimiter" => Command::Delimiter,
        "warnings" | "nowarning" | "\\w" | "nopager" | "notee" | "rehash" => Command::Ignored,
        "use" if has_argument() => Command::Statement,
        "charset" | "clear" | "connect" | "edit" | "ego" | "go" | "help" | "pager" | "print" | "prompt" | "system"
        | "tee" => Command::Statement,
        _ => return None,
    };
    Some((command, word.len(), rest()))
}

/// Splits a text into statements and commands.
pub(crate) fn split(text: &str) -> Split {
    // The same text with LF for each lone CR outside quotes: a replica would let a line comment run past a CR.
    let mut with_lf = text.to_owned();
    let mut parts = Vec::new();
    let mut starts = Vec::new();
    let mut within = LexerState::Sql;
    // The current statement's offset, and whether it has more than whitespace and comments so far.
    let (mut start, mut begun) = (0, false);
    let (mut delimiter, mut ends_with_line) = (";", false);
    let mut rest = text.char_indices().peekable();
    while let Some((at, c)) = rest.next() {
        let next = rest.peek().map(|(_, c)| *c);
        let is_lone_cr = c == '\r' && next != Some('\n') && !matches!(within, LexerState::Quote(_));
        if is_lone_cr {
            with_lf.replace_range(at..=at, "\n");
        }
        if within == LexerState::Sql
            && !begun
            && let Some((command, length, line)) = command(&text[at..])
        {
            start = at + length;
            match (command, line.split_whitespace().next()) {
                (Command::Meta(name), _) => {
                    let argument = line.split(delimiter).next().unwrap_or_default();
                    parts.push(Part::Meta(format!("{name}{}", argument.trim_end())));
                    starts.push(at);
                    start += argument.len();
                }
                (Command::Delimiter, Some(word)) => {
                    let unquoted = word.trim_matches(['\'', '"', '`']);
                    delimiter = if unquoted.is_empty() { word } else { unquoted };
                    start += line.len() - line.trim_start().len() + word.len();
                }
                (Command::Ignored, _) => {}
                (Command::Statement | Command::Delimiter, _) => (start, begun, ends_with_line) = (at, true, true),
            }
        }
        match within {
            _ if at < start => {}
            LexerState::LineComment if c == '\n' || is_lone_cr => within = LexerState::Sql,
            LexerState::BlockComment(_) if c == '*' && next == Some('/') => {
                rest.next();
                within = LexerState::Sql;
            }
            LexerState::Quote('\'' | '"') if c == '\\' => drop(rest.next()),
            LexerState::Quote(quote) if c == quote => within = LexerState::Sql,
            LexerState::LineComment | LexerState::BlockComment(_) | LexerState::Quote(_) => {}
            LexerState::Sql if text[at..].starts_with(delimiter) => {
                push(&mut parts, &mut starts, &with_lf, start..at, begun, false);
                (start, begun) = (at + delimiter.len(), false);
            }
            LexerState::Sql => match (c, next) {
                ('\'' | '"' | '`', _) => (within, begun) = (LexerState::Quote(c), true),
                ('#', _) => within = LexerState::LineComment,
                ('-', Some('-')) if !begun && !text[at + 2..].starts_with(char::is_whitespace) => {
                    // A replica would read this as two minus signs.
                    with_lf.replace_range(at..at + 2, "# ");
                    within = LexerState::LineComment;
                }
                ('-', Some('-')) if is_blank_or_end(text[at + 2..].chars().next()) => within = LexerState::LineComment,
                ('/', Some('*')) => {
                    rest.next();
                    within = LexerState::BlockComment(at);
                }
                ('\\', Some('c')) if begun && is_blank_or_end(text[at + 2..].chars().next()) => {
                    (start, begun) = (at + 2, false);
                }
                ('\\', Some(end @ ('g' | 'G'))) if begun && is_blank_or_end(text[at + 2..].chars().next()) => {
                    push(&mut parts, &mut starts, &with_lf, start..at, begun, end == 'G');
                    (start, begun) = (at + 2, false);
                }
                ('\\' | '.', _) if c == '\\' || !begun => {
                    push(&mut parts, &mut starts, &with_lf, start..at, begun, false);
                    let line = text[at..].split(['\n', '\r']).next().unwrap_or_default();
                    parts.push(Part::Meta(line.trim_end().trim_end_matches(';').to_owned()));
                    starts.push(at);
                    start = at + line.len();
                    begun = false;
                }
                (c, _) => begun |= !c.is_whitespace(),
            },
        }
        if ends_with_line && within == LexerState::Sql && (c == '\n' || is_lone_cr) {
            push(&mut parts, &mut starts, &with_lf, start..at, begun, false);
            (start, begun) = (at, false);
        }
        ends_with_line &= begun;
        while rest.next_if(|(at, _)| *at < start).is_some() {}
    }
    let open = matches!(within, LexerState::Quote(_) | LexerState::BlockComment(_));
    if let LexerState::BlockComment(at) = within {
        let line = lines_of(&with_lf, &[at])[0];
        parts.push(Part::UnclosedComment { line, text: with_lf[start..].trim().to_owned() });
        starts.push(at);
    } else {
        push(&mut parts, &mut starts, &with_lf, start..text.len(), begun, false);
    }
    Split {
        parts,
        lines: lines_of(&with_lf, &starts),
        complete: (!begun || ends_with_line) && !open && delimiter == ";",
    }
}

fn is_blank_or_end(c: Option<char>) -> bool {
    c.is_none_or(|c| c.is_whitespace() || c == ';')
}

fn push(
    parts: &mut Vec<Part>,
    starts: &mut Vec<usize>,
    text: &str,
    range: std::ops::Range<usize>,
    begun: bool,
    vertical: bool,
) {
    if begun {
        let sql = &text[range.clone()];
        parts.push(Part::Statement { sql: sql.trim().to_owned(), vertical });
        starts.push(range.start + (sql.len() - sql.trim_start().len()));
    }
}

/// Converts ascending byte offsets to line numbers.
fn lines_of(text: &str, starts: &[usize]) -> Vec<usize> {
    let (mut line, mut from) = (1, 0);
    let mut of = |start: &usize| {
        line += text[from..*start].matches('\n').count();
        from = *start;
        line
    };
    starts.iter().map(&mut of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sql(text: &str) -> Part {
        Part::Statement { sql: text.to_owned(), vertical: false }
    }

    fn unclosed(line: usize, text: &str) -> Part {
        Part::UnclosedComment { line, text: text.to_owned() }
    }

    fn meta(text: &str) -> Part {
        Part::Meta(text.to_owned())
    }

    #[test]
    fn input_is_split_at_statement_terminators() {
        for (text, expected, complete) in [
            ("SELECT 1; SELECT 2", vec![sql("SELECT 1"), sql("SELECT 2")], false),
            ("SELECT ';' ;\n-- a;b\nSELECT \"é;\";;", vec![sql("SELECT ';'"), sql("-- a;b\nSELECT \"é;\"")], true),
            ("SELECT 'it''s; \\'; x' AS `a;b`;", vec![sql("SELECT 'it''s; \\'; x' AS `a;b`")], true),
            ("/* only ; a comment */ ; # and ; this", vec![], true),
            ("SELECT 1--1;", vec![sql("SELECT 1--1")], true),
            ("", vec![], true),
            ("SELECT 'open;", vec![sql("SELECT 'open;")], false),
            ("SELECT 1;\n/* a\nSELECT 2;", vec![sql("SELECT 1"), unclosed(2, "/* a\nSELECT 2;")], false),
            ("SELECT 1 /* a;", vec![unclosed(1, "SELECT 1 /* a;")], false),
            ("SELECT 1;\r\nSELECT 2;", vec![sql("SELECT 1"), sql("SELECT 2")], true),
            (
                "-- c\rSELECT 'a\rb';\r\\d t\rSELECT 2;",
                vec![sql("-- c\nSELECT 'a\rb'"), meta("\\d t"), sql("SELECT 2")],
                true,
            ),
            ("SELECT 1 AS `a\\`; SELECT 2;", vec![sql("SELECT 1 AS `a\\`"), sql("SELECT 2")], true),
            ("SELECT 1 \\G", vec![Part::Statement { sql: "SELECT 1".into(), vertical: true }], true),
            ("SELECT 1\\g SELECT 2;", vec![sql("SELECT 1"), sql("SELECT 2")], true),
            ("\\d nodes\nSELECT 1;", vec![meta("\\d nodes"), sql("SELECT 1")], true),
            ("SELECT 1; \\watch 2", vec![sql("SELECT 1"), meta("\\watch 2")], true),
            ("SELECT 1 \\watch 2", vec![sql("SELECT 1"), meta("\\watch 2")], true),
            (".tables\n.mode csv;\n", vec![meta(".tables"), meta(".mode csv")], true),
            ("SELECT .5;", vec![sql("SELECT .5")], true),
            ("\\o it's\nSELECT 1;", vec![meta("\\o it's"), sql("SELECT 1")], true),
        ] {
            let Split { parts, complete: is_complete, .. } = split(text);
            assert_eq!((parts, is_complete), (expected, complete), "{text:?}");
        }
    }

    /// The statements are those that the client of MariaDB 10.11 runs.
    #[test]
    fn commands_of_the_mysql_client_do_not_take_the_next_statement_with_them() {
        let next = || sql("SELECT 2");
        for (text, expected) in [
            ("-----\nSELECT 2;", vec![sql("# ---\nSELECT 2")]),
            ("SELECT 1;--it's; a\nSELECT 2;", vec![sql("SELECT 1"), sql("# it's; a\nSELECT 2")]),
            ("SELECT 5\n--1\n;\n--end", vec![sql("SELECT 5\n--1")]),
            ("use unum\r\nSELECT 2;", vec![sql("use unum"), next()]),
            ("/* a */\nUSE `unum` -- b; c\nSELECT 2;", vec![sql("USE `unum` -- b; c"), next()]),
            ("use unum; SELECT\n2;", vec![sql("use unum"), sql("SELECT\n2")]),
            ("SELECT 1 FROM t\nuse index ()\nLIMIT 1;", vec![sql("SELECT 1 FROM t\nuse index ()\nLIMIT 1")]),
            ("SELECT 2;\nexit\n", vec![next(), meta("\\q")]),
            ("SELECT 2;\nQUIT;", vec![next(), meta("\\q")]),
            ("SELECT 'a\nexit\n';", vec![sql("SELECT 'a\nexit\n'")]),
            ("source a b.sql\n\\. c.sql;SELECT 2;", vec![meta("\\i a b.sql"), meta("\\i c.sql"), next()]),
            ("DELIMITER //\nSELECT ';', '//'//\ndelimiter ;\nSELECT 2;", vec![sql("SELECT ';', '//'"), next()]),
            ("delimiter '$$'\nSELECT 1;\n$$SELECT 2$$\nDELIMITER ;", vec![sql("SELECT 1;"), next()]),
            ("warnings\n\\W\nSELECT 2;", vec![next()]),
            ("SELECT 1\\c SELECT 2;", vec![next()]),
            ("charset utf8mb4\nSELECT 2;", vec![sql("charset utf8mb4"), next()]),
            ("use unum", vec![sql("use unum")]),
        ] {
            let Split { parts, complete, .. } = split(text);
            assert_eq!((parts, complete), (expected, true), "{text:?}");
        }
        assert_eq!(split("USE\nunum;").parts, [sql("USE\nunum")]);
        assert!(!split("DELIMITER //\nSELECT 1//").complete);
    }

    #[test]
    fn every_sequence_of_fragments_splits_without_a_panic() {
        let fragments = ["--", "é", "\n", "\r", ";", "'", "/*", "\\", "c ", "use ", "exit", "delimiter ", "\u{a0}"];
        for mut number in 0..fragments.len().pow(4) {
            let mut text = String::new();
            for _ in 0..4 {
                text.push_str(fragments[number % fragments.len()]);
                number /= fragments.len();
            }
            let Split { parts, lines, .. } = split(&text);
            assert!(parts.len() == lines.len() && lines.is_sorted(), "{text:?}");
        }
    }

    #[test]
    fn split_statements_record_their_starting_line() {
        assert_eq!(split("SELECT 1;\n\nSELECT\n2; SELECT 3;\n\\d nodes\nSELECT 4").lines, [1, 3, 4, 5, 6]);
    }
}
