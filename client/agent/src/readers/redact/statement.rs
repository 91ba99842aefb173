//! Replaces the string and numeric literals of a statement with `?`, and removes comments other than hints.
//!
//! No literal may survive. Databases truncate long statements, so an unterminated string extends to the end of the
//! input. `server/fuzz` includes this file by its path, so it must use only the standard library.

/// TiDB appends the arguments of a prepared statement after this text.
const TIDB_ARGUMENTS: &str = "[arguments:";

/// With `tidb_redact_log = MARKER`, these enclose either a whole statement, or each literal in place of its quotes.
const TIDB_MARKERS: [char; 2] = ['‹', '›'];

/// The openings of comments whose content MySQL, MariaDB or TiDB may execute.
const EXECUTABLE_COMMENTS: [&str; 3] = ["/*!", "/*M!", "/*T!"];

/// The lexical rules of a statement.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Dialect {
    /// `"` quotes strings, and `#` starts a comment.
    MySql,
    /// `"` quotes identifiers, and comments nest.
    Postgres,
}

/// The quotes within which a backslash is an escape character.
#[derive(Clone, Copy, PartialEq)]
enum Escapes {
    All,
    /// MySQL's `ANSI_QUOTES`.
    SingleQuotes,
    /// MySQL's `NO_BACKSLASH_ESCAPES`, and PostgreSQL's default.
    None,
}

/// One way to tokenize a statement. The right one depends on the server's version and the sending session's settings.
#[derive(Clone, Copy)]
struct Syntax {
    dialect: Dialect,
    escapes: Escapes,
    /// Whether `$tag$` opens a string, as in PostgreSQL and recent MySQL, or is an identifier.
    has_dollar_quotes: bool,
    /// Whether an executable comment is code, in which a string can contain `*/`.
    executes_comments: bool,
    /// Whether [`TIDB_MARKERS`] enclose literals, or are part of identifiers.
    has_markers: bool,
}

/// The start and end of a part to hide, and its replacement.
type Span = (usize, usize, &'static str);

/// The position within PostgreSQL's `SET name = value`, whose value may be written as an identifier.
#[derive(Clone, Copy, PartialEq)]
enum Setting {
    StatementStart,
    /// In a statement that cannot set a parameter.
    Absent,
    /// In a statement that may have a `SET` clause.
    Possible,
    BeforeName,
    AfterName,
    Value,
}

impl Setting {
    /// The position after a token that is neither white space nor a comment.
    fn after(self, token: &str) -> Self {
        let is = |words: &[&str]| words.iter().any(|word| token.eq_ignore_ascii_case(word));
        match self {
            _ if token == ";" => Self::StatementStart,
            Self::StatementStart | Self::Possible | Self::AfterName if is(&["set"]) => Self::BeforeName,
            Self::StatementStart if is(&["alter", "create"]) => Self::Possible,
            Self::StatementStart => Self::Absent,
            // The `SET` of a rule's or a function's `UPDATE` assigns columns.
            Self::Possible if is(&["update"]) => Self::Absent,
            // `SESSION` and `LOCAL` are keywords or the first part of the name.
            Self::BeforeName | Self::AfterName if is(&["=", "to"]) => Self::Value,
            Self::BeforeName | Self::AfterName if is(&["session", "local", "."]) => Self::BeforeName,
            Self::BeforeName if token != "(" => Self::AfterName,
            Self::BeforeName | Self::AfterName => Self::Possible,
            Self::Absent | Self::Possible | Self::Value => self,
        }
    }
}

/// The statement with `?` for everything that is a literal under any syntax that it may have been written in.
pub(crate) fn without_literals(sql: &str, dialect: Dialect) -> String {
    let sql = if dialect == Dialect::MySql { without_tidb_additions(sql) } else { sql };
    let mut spans: Vec<Span> = syntaxes(sql, dialect).into_iter().flat_map(|syntax| hidden(sql, syntax)).collect();
    spans.sort_by_key(|(begin, ..)| *begin);
    let (mut redacted, mut at) = (String::with_capacity(sql.len()), 0);
    for (begin, end, instead) in spans {
        if begin >= at {
            redacted.push_str(&sql[at..begin]);
            redacted.push_str(instead);
        }
        at = at.max(end);
    }
    redacted.push_str(&sql[at..]);
    redacted
}

/// Removes the arguments that TiDB appends to a statement, and the markers around either.
fn without_tidb_additions(sql: &str) -> &str {
    // TiDB does not escape the arguments, so they cannot be tokenized. Cutting is safe even within a literal or a
    // comment, which then extends to the end.
    let sql = sql.split_once(TIDB_ARGUMENTS).map_or(sql, |(statement, _)| statement.trim_end());
    let sql = sql.strip_prefix(TIDB_MARKERS[0]).map_or(sql, |statement| statement.trim_end_matches(';'));
    sql.trim_end_matches(TIDB_MARKERS)
}

/// The syntaxes that can tokenize this statement differently. Most statements need only one.
fn syntaxes(sql: &str, dialect: Dialect) -> Vec<Syntax> {
    let is_mysql = dialect == Dialect::MySql;
    let mut all = vec![Syntax {
        dialect,
        escapes: Escapes::All,
        has_dollar_quotes: true,
        executes_comments: false,
        has_markers: false,
    }];
    let variants = |all: &[Syntax], vary: fn(Syntax) -> Syntax| all.iter().copied().map(vary).collect::<Vec<_>>();
    if sql.contains("\\'") || sql.contains("\\\"") {
        all.extend([Escapes::SingleQuotes, Escapes::None].map(|escapes| Syntax { escapes, ..all[0] }));
    }
    if is_mysql && sql.contains('$') {
        all.extend(variants(&all, |syntax| Syntax { has_dollar_quotes: false, ..syntax }));
    }
    if is_mysql && EXECUTABLE_COMMENTS.iter().any(|opening| sql.contains(opening)) {
        all.extend(variants(&all, |syntax| Syntax { executes_comments: true, ..syntax }));
    }
    if is_mysql && sql.contains(TIDB_MARKERS[0]) {
        all.push(Syntax { has_markers: true, ..all[0] });
    }
    all
}

/// The literals and comments under one syntax.
fn hidden(sql: &str, syntax: Syntax) -> Vec<Span> {
    let (is_mysql, escapes) = (syntax.dialect == Dialect::MySql, syntax.escapes != Escapes::None);
    // In PostgreSQL, `@` is an operator.
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii() || (c == '@' && is_mysql);
    let (mut spans, mut at, mut is_in_executable_comment) = (Vec::new(), 0, false);
    let mut setting = Setting::StatementStart;
    while let Some(c) = sql[at..].chars().next() {
        let rest = &sql[at..];
        let (instead, length) = match c {
            '\'' => (Some("?"), quoted(rest, c, escapes)),
            '"' if is_mysql => (Some("?"), quoted(rest, c, syntax.escapes == Escapes::All)),
            '"' => (None, quoted(rest, c, false)),
            '`' if is_mysql => (None, quoted(rest, c, false)),
            c if c == TIDB_MARKERS[0] && syntax.has_markers => (Some("?"), quoted(rest, TIDB_MARKERS[1], false)),
            '$' if syntax.has_dollar_quotes && dollar_quoted(rest).is_some() => {
                (Some("?"), dollar_quoted(rest).unwrap_or(rest.len()))
            }
            '#' if is_mysql => (Some(""), line(rest, is_mysql)),
            '-' if rest.starts_with("--") && (!is_mysql || !rest[2..].starts_with(|c: char| c > ' ')) => {
                (Some(""), line(rest, is_mysql))
            }
            '/' if rest.starts_with("/*+") => {
                // A hint keeps its names, but not its literals.
                let length = comment(rest, !is_mysql);
                let inner = hidden(&rest[3..length].replace("/*", "  "), syntax);
                spans.extend(inner.into_iter().map(|(from, to, text)| (at + 3 + from, at + 3 + to, text)));
                (None, length)
            }
            '/' if syntax.executes_comments && EXECUTABLE_COMMENTS.iter().any(|opening| rest.starts_with(opening)) => {
                is_in_executable_comment = true;
                (Some(""), 2)
            }
            '*' if is_in_executable_comment && rest.starts_with("*/") => {
                is_in_executable_comment = false;
                (Some(""), 2)
            }
            '/' if rest.starts_with("/*") => (Some(""), comment(rest, !is_mysql)),
            c if c.is_ascii_digit() => (Some("?"), number(rest)),
            c if is_word(c) => {
                let end = rest.find(|c| !is_word(c)).unwrap_or(rest.len());
                let is_escape_string = !is_mysql && matches!(c, 'e' | 'E');
                match end == 1 && rest[end..].starts_with('\'') {
                    // x'ff', N'text', b'01', E'a\n': the letter belongs to the literal.
                    true => (Some("?"), end + quoted(&rest[end..], '\'', escapes || is_escape_string)),
                    false => (None, end),
                }
            }
            c => (None, c.len_utf8()),
        };
        spans.extend(instead.map(|instead| (at, at + length, instead)));
        let token = &rest[..length];
        if !is_mysql && c > ' ' && !token.starts_with("--") && !token.starts_with("/*") {
            let is_identifier = instead.is_none() && (c == '"' || (is_word(c) && c != '$'));
            if setting == Setting::Value && is_identifier && !token.eq_ignore_ascii_case("default") {
                spans.push((at, at + length, "?"));
            }
            setting = setting.after(token);
        }
        at += length;
    }
    spans
}

/// The length of a quoted token. A doubled quote does not end it, nor does an escaped one.
fn quoted(text: &str, quote: char, escapes: bool) -> usize {
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((at, c)) = chars.next() {
        if c == '\\' && escapes {
            chars.next();
        } else if c == quote && chars.next_if(|(_, next)| *next == quote).is_none() {
            return at + quote.len_utf8();
        }
    }
    text.len()
}

/// The length of a line comment. PostgreSQL also ends it at a carriage return.
fn line(text: &str, is_mysql: bool) -> usize {
    text.find(|c| c == '\n' || (c == '\r' && !is_mysql)).unwrap_or(text.len())
}

/// The length of a block comment.
fn comment(text: &str, nested: bool) -> usize {
    let (mut depth, mut at) = (1, 2);
    while let Some(next) = text[at..].find(['*', '/']).map(|found| at + found) {
        at = match &text.as_bytes()[next..] {
            [b'*', b'/', ..] if depth == 1 => return next + 2,
            [b'*', b'/', ..] => {
                depth -= 1;
                next + 2
            }
            [b'/', b'*', ..] if nested => {
                depth += 1;
                next + 2
            }
            _ => next + 1,
        };
    }
    text.len()
}

/// The length of `$tag$text$tag$`. None for other uses of `$`, such as `$1`.
fn dollar_quoted(text: &str) -> Option<usize> {
    let tag = text[1..].find('$')? + 2;
    let is_tag = text[1..tag - 1].chars().all(|c| c.is_alphanumeric() || c == '_' || !c.is_ascii());
    let begins_legal = !text[1..].starts_with(|c: char| c.is_ascii_digit());
    (is_tag && begins_legal).then(|| text[tag..].find(&text[..tag]).map_or(text.len(), |at| at + 2 * tag))
}

fn number(text: &str) -> usize {
    let mut before = ' ';
    let end = text.find(|c: char| {
        let goes_on = c.is_ascii_alphanumeric()
            || matches!(c, '.' | '_')
            || (matches!(c, '+' | '-') && matches!(before, 'e' | 'E'));
        before = c;
        !goes_on
    });
    end.unwrap_or(text.len())
}
