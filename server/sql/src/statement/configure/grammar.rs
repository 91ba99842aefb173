//! Token-level parser for configuration statements. UPDATE and predicates are delegated to sqlparser.

use std::time::Duration;

use sqlparser::ast::{AssignmentTarget, Expr, Statement as Ast, TableFactor, UnaryOperator, Value, ValueWithSpan};
use sqlparser::tokenizer::{Token, TokenWithSpan, Whitespace};
use unum_catalog::settings::rollout::STAGES_MAX;
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::variables::Context;
use unum_dialect::{expr, rewrite};
use unum_proto::model::config::{check_key, check_value};
use unum_proto::model::limits::{CONFIG_KEY_BYTES_MAX, WAIT_MS_MAX};
use unum_proto::model::{ChangeId, ConfigType, MASK};
use unum_proto::pki::sealed_secret::Sealed;

use super::change::{Canary, ConfigOperation, NodeSelector, Options, RolloutClause};
use crate::Error;
use crate::statement::change_key;

/// The longest that a statement waits for nodes.
const WAIT_MAX: Duration = Duration::from_millis(WAIT_MS_MAX);

const BAKE_DEFAULT: Duration = Duration::from_secs(10 * 60);
const BAKE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const GUARDS_MAX: usize = 20;

/// The maximum number of stage sizes in a ROLLOUT clause. The sizes apply to each node type and role, and stages
/// beyond `STAGES_MAX` are merged.
const SIZES_MAX: usize = STAGES_MAX - 1;

/// The options that can stand alone, and so take the place of a value that a script left empty.
const OPTION_WORDS: [&str; 3] = ["WAIT", "ENFORCE", "FORCE"];

/// A parser for configuration statements.
pub(super) struct ConfigureParser<'a> {
    cursor: Cursor<'a>,
    tokens: &'a [TokenWithSpan],
    /// The tokens parsed as values, recorded for masking.
    values: Vec<Token>,
    /// Whether a value was the keyword `DEFAULT`.
    pub(super) has_default: bool,
}

impl<'a> ConfigureParser<'a> {
    /// Starts after the first `words` non-whitespace tokens.
    pub(super) fn new(tokens: &'a [TokenWithSpan], words: usize) -> Self {
        let mut cursor = Cursor::new(tokens.to_vec());
        cursor.skip(words);
        Self { cursor, tokens, values: Vec::new(), has_default: false }
    }

    /// The id of a change.
    pub(super) fn change(&mut self) -> Result<ChangeId, Error> {
        self.cursor.number("a change ID").map(ChangeId::from)
    }

    pub(super) fn set(&mut self) -> Result<ConfigOperation, Error> {
        if self.is_at_option() && !self.is_key_ahead(1) {
            return self.cursor.expected("ALL, a node type, or a quoted node ID");
        }
        let chosen = match self.cursor.peek().token.clone() {
            Token::SingleQuotedString(name) | Token::DoubleQuotedString(name) => NodeSelector::Node(name),
            Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("all") => {
                NodeSelector::All
            }
            Token::Word(word) => NodeSelector::Type(word.value),
            _ => return self.cursor.expected("ALL, a node type, or a quoted node ID"),
        };
        let end = self.cursor.peek().span.end;
        self.cursor.skip(1);
        // The rest of an unquoted `postgres/db-1` would be read as the start of the key.
        if matches!(chosen, NodeSelector::Type(_))
            && self.cursor.peek().span.start == end
            && matches!(self.cursor.peek().token, Token::Div | Token::Minus)
        {
            return self.cursor.expected("quotes around the node, as in 'postgres/db-1'");
        }
        let next = self.cursor.peek();
        let is_dotted =
            matches!(chosen, NodeSelector::Type(_)) && next.token == Token::Period && next.span.start == end;
        if next.token == Token::Eq || is_dotted {
            return self.cursor.expected("both a target (ALL, a node type or a quoted node ID) and a config key");
        }
        let mut assignments = Vec::new();
        loop {
            let key = self.key()?;
            let value = bare(self.value()?)?;
            check_key(&key)
                .and_then(|()| check_value(&key, &value.as_str().into()))
                .map_err(|e| Error::Invalid(e.to_string()))?;
            if assignments.iter().any(|(other, _)| *other == key) {
                return Err(Error::Invalid(format!("{key} is set twice; set it once")));
            }
            assignments.push((key, value));
            if !self.cursor.take_token(&Token::Comma) {
                return Ok(ConfigOperation::Set { chosen, assignments });
            }
        }
    }

    /// Whether the next words resemble an option. Before the settings, they would be joined into a key.
    fn is_at_option(&self) -> bool {
        let second = self.cursor.peek_ahead(1).to_string();
        match self.cursor.peek().to_string().to_uppercase().as_str() {
            "DRY" => second.eq_ignore_ascii_case("RUN"),
            "CANARY" | "ROLLOUT" | "WAIT" => second.starts_with(|c: char| c.is_ascii_digit()),
            _ => false,
        }
    }

    /// Whether, after `skipped` tokens, text without white space is followed by `=`.
    fn is_key_ahead(&self, skipped: usize) -> bool {
        for position in (skipped..).take(CONFIG_KEY_BYTES_MAX) {
            let (token, next) = (self.cursor.peek_ahead(position), self.cursor.peek_ahead(position + 1));
            if next.token == Token::Eq || token.span.end != next.span.start {
                return next.token == Token::Eq;
            }
        }
        false
    }

    /// Parses a key and the following `=`. The key may be quoted or bare, as in `raftstore.sync-log`.
    fn key(&mut self) -> Result<String, Error> {
        if self.is_at_option() {
            return self.cursor.expected("a config key, such as log.level");
        }
        let mut key = String::new();
        loop {
            match &self.cursor.peek().token {
                Token::Eq if !key.is_empty() => {
                    self.cursor.skip(1);
                    return Ok(key);
                }
                Token::Word(word) => key.push_str(&word.value),
                Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => key.push_str(text),
                Token::Number(number, _) => key.push_str(number),
                Token::Period => key.push('.'),
                Token::Minus => key.push('-'),
                Token::Div => key.push('/'),
                _ if key.is_empty() => return self.cursor.expected("a config key, such as log.level"),
                _ => return self.cursor.expected("= and a value"),
            }
            self.cursor.skip(1);
        }
    }

    /// A literal or a bare word.
    fn value(&mut self) -> Result<String, Error> {
        // Parameter binding puts negative numbers in parentheses.
        let nested = self.cursor.take_token(&Token::LParen);
        let mut sign = "";
        if self.cursor.take_token(&Token::Minus) {
            sign = "-";
        }
        let token = self.cursor.peek().token.clone();
        let value = match &token {
            Token::Number(number, _) => {
                self.cursor.skip(1);
                // 10s and 64KiB need no quotes.
                let unit = self.take_unit_suffix();
                let value = format!("{sign}{}{unit}", plain(number));
                self.values.push(token);
                if !unit.is_empty() {
                    self.values.push(self.cursor.last().token.clone());
                }
                if nested && !self.cursor.take_token(&Token::RParen) {
                    return self.cursor.expected(")");
                }
                return Ok(value);
            }
            Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) if sign.is_empty() && !nested => {
                text.clone()
            }
            Token::Word(word) if sign.is_empty() && !nested && !word.value.eq_ignore_ascii_case("null") => {
                let is_bare = word.quote_style.is_none();
                self.has_default |= is_bare && word.value.eq_ignore_ascii_case("default");
                if is_bare && OPTION_WORDS.contains(&word.value.as_str()) {
                    return Err(Error::Invalid(format!(
                        "the value is missing before {word}; to send that word, quote it"
                    )));
                }
                if is_bare && word.value.starts_with('@') {
                    let why = "a variable cannot be the value of a setting; write the value itself, or bind it to ?";
                    return Err(Error::Invalid(why.into()));
                }
                if is_bare && word.value.starts_with(|c| matches!(c, '\u{2018}'..='\u{201f}')) {
                    return Err(Error::Invalid("the value has typographic quotes; replace them with '".into()));
                }
                word.value.clone()
            }
            _ => return self.cursor.expected("a value: a number, true, false, a word or a quoted string"),
        };
        self.cursor.skip(1);
        self.values.push(token);
        Ok(value)
    }

    /// Consumes a unit that follows a number without whitespace.
    fn take_unit_suffix(&mut self) -> String {
        let end = self.cursor.last().span.end;
        let next = self.cursor.peek();
        match &next.token {
            Token::Word(word) if word.quote_style.is_none() && next.span.start == end => {
                let unit = word.value.clone();
                self.cursor.skip(1);
                unit
            }
            _ => String::new(),
        }
    }

    /// Parses an UPDATE. Returns `None` unless the table is `cluster_config`.
    pub(super) fn update(&mut self, context: &Context<'_>) -> Result<Option<ConfigOperation>, Error> {
        let Ast::Update(update) = self.cursor.statement()? else { return Ok(None) };
        let TableFactor::Table { name, .. } = &update.table.relation else { return Ok(None) };
        let name = name.to_string().replace('`', "").to_lowercase();
        if !["cluster_config", "unum.cluster_config"].contains(&name.as_str()) {
            return Ok(None);
        }
        if !update.table.joins.is_empty()
            || update.from.is_some()
            || update.limit.is_some()
            || !update.order_by.is_empty()
        {
            let why = "UPDATE cluster_config supports no JOIN, FROM, ORDER BY or LIMIT; select the nodes with WHERE \
                       node_id IN (…), or change a few first with CANARY n";
            return Err(Error::Invalid(why.into()));
        }
        let [assignment] = update.assignments.as_slice() else {
            return Err(Error::Invalid(
                "UPDATE cluster_config can set only one column; use SET value = 'x' WHERE `key` = 'setting'".into(),
            ));
        };
        let column = match &assignment.target {
            AssignmentTarget::ColumnName(name) => name.to_string().replace('`', "").to_lowercase(),
            other @ AssignmentTarget::Tuple(_) => other.to_string(),
        };
        if column != "value" && column != "cluster_config.value" {
            return Err(Error::Invalid(format!(
                "column {column} of cluster_config cannot be set; use SET value = 'x' WHERE `key` = 'setting'"
            )));
        }
        let Some((sign, value)) = literal(&assignment.value) else {
            return Err(Error::Invalid(format!(
                "SET value requires a literal, not {}; write the final value in quotes",
                assignment.value
            )));
        };
        let value = match &value.value {
            Value::Number(number, long) => {
                self.values.push(Token::Number(number.clone(), *long));
                format!("{sign}{}", plain(number))
            }
            Value::SingleQuotedString(text) | Value::DoubleQuotedString(text) => {
                self.values.push(Token::SingleQuotedString(text.clone()));
                self.values.push(Token::DoubleQuotedString(text.clone()));
                text.clone()
            }
            Value::Boolean(truth) => truth.to_string(),
            other => {
                return Err(Error::Invalid(format!(
                    "SET value requires a literal, not {other}; write the final value in quotes"
                )));
            }
        };
        let value = bare(value)?;
        let condition = update.selection.map(|mut condition| {
            rewrite::to_datafusion(&mut condition, context)?;
            expr::to_condition(&mut condition);
            Ok::<_, Error>(Box::new(condition))
        });
        Ok(Some(ConfigOperation::Update { condition: condition.transpose()?, value }))
    }

    pub(super) fn options(&mut self) -> Result<Options, Error> {
        let mut options = Options::default();
        loop {
            if self.cursor.take("DRY") {
                if !self.cursor.take("RUN") {
                    return self.cursor.expected("RUN");
                }
                options.dry_run = true;
            } else if self.cursor.take("CANARY") {
                options.canary = Some(self.size("CANARY")?);
            } else if self.cursor.take("ROLLOUT") {
                if options.rollout.replace(self.rollout()?).is_some() {
                    return Err(Error::Invalid("ROLLOUT is specified twice; list all stages in one clause".into()));
                }
            } else if self.cursor.take("FORCE") {
                options.force = true;
            } else if self.cursor.take("IF") {
                if !(self.cursor.take("REVISION") && self.cursor.take_token(&Token::Eq)) {
                    return self.cursor.expected("REVISION = and a number");
                }
                options.if_revision = Some(self.cursor.number("a revision")?);
            } else if self.cursor.take("ENFORCE") {
                options.enforce = true;
            } else if self.cursor.take("WAIT") {
                options.wait = Some(self.wait()?);
            } else if self.cursor.take("CHANGE") {
                options.change_key = Some(change_key::parse(&mut self.cursor)?);
            } else {
                let what = "end of statement, DRY RUN, CANARY, ROLLOUT 1, 100% BAKE 10m, IF REVISION = n, ENFORCE, \
                            WAIT 10s or CHANGE KEY 'text'";
                return self.cursor.end(what).map(|()| options);
            }
        }
    }

    fn rollout(&mut self) -> Result<RolloutClause, Error> {
        let invalid = |why: &str| Err(Error::Invalid(format!("{why}, as in ROLLOUT 1, 25%, 100% BAKE 10m")));
        let sizes = self.list("sizes", SIZES_MAX, |parser| parser.size("ROLLOUT"))?;
        let precedes = |a: &Canary, b: &Canary| match (a, b) {
            (Canary::Nodes(a), Canary::Nodes(b)) | (Canary::Percent(a), Canary::Percent(b)) => a < b,
            _ => true,
        };
        if !sizes.iter().enumerate().all(|(at, size)| sizes[..at].iter().all(|earlier| precedes(earlier, size))) {
            return invalid("stages are cumulative (each includes the earlier ones), so their sizes must increase");
        }
        if sizes.last() != Some(&Canary::Percent(100)) {
            return invalid("stages are cumulative (each includes the earlier ones), so the last must be 100%");
        }
        let bake = if self.cursor.take("BAKE") { self.duration("BAKE", BAKE_MAX)? } else { BAKE_DEFAULT };
        if bake.as_secs() == 0 {
            return invalid("BAKE must be at least 1s");
        }
        let guards = if self.cursor.take("GUARD") { self.list("guards", GUARDS_MAX, Self::rule)? } else { Vec::new() };
        let is_experiment = self.cursor.take("EXPERIMENT");
        if is_experiment && sizes.len() == 1 {
            return invalid("an experiment needs unchanged nodes, so its first stage must be below 100%");
        }
        Ok(RolloutClause { sizes, bake, guards, is_experiment })
    }

    fn list<T>(&mut self, what: &str, max: usize, item: fn(&mut Self) -> Result<T, Error>) -> Result<Vec<T>, Error> {
        let mut items = vec![item(self)?];
        while self.cursor.take_token(&Token::Comma) {
            if items.len() == max {
                return Err(Error::Invalid(format!("a rollout can have at most {max} {what}")));
            }
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn rule(&mut self) -> Result<String, Error> {
        self.cursor.lowercase_name("a rule name")
    }

    /// Parses the optional duration after WAIT, which defaults to `WAIT_MAX`.
    fn wait(&mut self) -> Result<Duration, Error> {
        match &self.cursor.peek().token {
            Token::EOF | Token::SemiColon => Ok(WAIT_MAX),
            Token::Word(word) if word.value.starts_with(char::is_alphabetic) => Ok(WAIT_MAX),
            _ => self.duration("WAIT", WAIT_MAX),
        }
    }

    fn size(&mut self, clause: &str) -> Result<Canary, Error> {
        let number = self.cursor.number("a node count or a percentage")?;
        let percent = self.cursor.take_token(&Token::Mod);
        match u32::try_from(number) {
            Ok(percents @ 1..=100) if percent => Ok(Canary::Percent(percents)),
            Ok(nodes @ 1..) if !percent => Ok(Canary::Nodes(nodes)),
            _ => Err(Error::Invalid(format!(
                "{clause} {number} is out of range; specify at least 1 node, or 1% to 100%"
            ))),
        }
    }

    fn duration(&mut self, clause: &str, max: Duration) -> Result<Duration, Error> {
        let text = match self.cursor.peek().token.clone() {
            Token::SingleQuotedString(text) => {
                self.cursor.skip(1);
                text
            }
            // MySQL tokenizes `10s` as an identifier.
            Token::Word(word) if word.quote_style.is_none() => {
                self.cursor.skip(1);
                word.value
            }
            Token::Number(number, _) => {
                self.cursor.skip(1);
                format!("{number}{}", self.take_unit_suffix())
            }
            _ => return self.cursor.expected("a duration, such as 10s"),
        };
        match (ConfigType::Duration.check(&text), humantime::parse_duration(&text)) {
            (Ok(()), Ok(duration)) if duration <= max => Ok(duration),
            (Ok(()), Ok(_)) => Err(Error::Invalid(format!(
                "{clause} {text} exceeds the maximum of {}; use a shorter time",
                humantime::format_duration(max),
            ))),
            _ => Err(Error::Invalid(format!(
                "{clause} {text} is not a valid duration; use a value such as 500ms, 10s or 5m"
            ))),
        }
    }

    /// The statement text without comments, and with its values masked if `masked` is set.
    pub(super) fn text(&self, masked: bool) -> String {
        let text = |token: &TokenWithSpan| match &token.token {
            // A comment might repeat the secret that the statement sets.
            Token::Whitespace(Whitespace::SingleLineComment { .. } | Whitespace::MultiLineComment(_)) => " ".to_owned(),
            token if masked && self.values.contains(token) => format!("'{MASK}'"),
            token => token.to_string(),
        };
        let shown: String = self.tokens.iter().map(text).collect();
        shown.trim().trim_end_matches(';').to_owned()
    }
}

/// Rejects values that are already sealed. The server seals them itself, after validation.
fn bare(value: String) -> Result<String, Error> {
    match Sealed::of_text(&value) {
        None => Ok(value),
        Some(_) => Err(Error::Invalid(
            "the value is already sealed (encrypted); specify the plaintext secret, which the server encrypts \
                 for each node"
                .into(),
        )),
    }
}

/// Extracts a literal and its sign. Parameter binding puts negative numbers in parentheses.
fn literal(expr: &Expr) -> Option<(&'static str, &ValueWithSpan)> {
    match expr {
        Expr::Value(value) => Some(("", value)),
        Expr::Nested(inner) if matches!(inner.as_ref(), Expr::UnaryOp { .. }) => literal(inner),
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => match expr.as_ref() {
            Expr::Value(value) if matches!(value.value, Value::Number(..)) => Some(("-", value)),
            _ => None,
        },
        _ => None,
    }
}
/// Expands exponent notation, which bound parameters may use, to the plain form that settings use.
fn plain(number: &str) -> String {
    match number.parse::<f64>() {
        Ok(value) if number.contains('e') => value.to_string(),
        _ => number.to_owned(),
    }
}
