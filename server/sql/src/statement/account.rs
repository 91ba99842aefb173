//! Parser for user, role and grant statements.
//!
//! ```sql
//! CREATE USER [IF NOT EXISTS] u [, …] [IDENTIFIED [WITH method] BY 'password']
//! ALTER USER u IDENTIFIED …
//! DROP USER [IF EXISTS] u [, …]
//! CREATE ROLE [IF NOT EXISTS] r [, …]
//! DROP ROLE [IF EXISTS] r [, …]
//! GRANT item [, …] TO u [, …]
//! REVOKE item [, …] FROM u [, …]
//! SET ROLE ALL | NONE | r [, …]
//! -- item: role | SELECT ON {* | cluster_t} | SELECT (column [, …]) ON cluster_t
//! --     | CONFIG ON nodes | PUSH AS nodes | PROCESS or a similar privilege | ALL
//! -- nodes: ALL | TYPE tikv | NODE 'tikv/tikv_1'
//! ```
//!
//! Names are kept as written. Authorization is in `unum_catalog::access`.

use std::collections::BTreeSet;

use rand::distr::{Alphanumeric, SampleString};
use sqlparser::tokenizer::Token;
use unum_catalog::access::password::{SALT_CHARS, Verifier};
use unum_catalog::access::{AccountChange, Granted, KINDS, Kind, Privilege, Scope, Tables, WRITE};
use unum_dialect::syntax::cursor::Cursor;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, cluster_table, current_schema};
use unum_dialect::variables;
use unum_dialect::variables::Context;
use unum_proto::model::{
    CLUSTER_PREFIX, ColumnName, Invalid, NodeKey, NodeName, RESERVED_TABLES, SqlSession, TableName, UserName,
};

use super::view::is_next;
use crate::Error;
use crate::hints::IF_FOR_DATABASE;

fn invalid(invalid: Invalid) -> Error {
    Error::Invalid(invalid.to_string())
}

pub(super) fn create_user(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<AccountChange, Error> {
    let if_not_exists = if_exists(statement, &["NOT", "EXISTS"])?;
    let names = names(statement)?;
    let password = password(statement)?;
    if password.is_some() && names.len() > 1 {
        return Err(Error::Invalid(
            "IDENTIFIED BY applies to a single user; create users with passwords one at a time".into(),
        ));
    }
    Ok(AccountChange::Create { names, kind: Kind::User, if_not_exists, password })
}

pub(super) fn create_role(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<AccountChange, Error> {
    let if_not_exists = if_exists(statement, &["NOT", "EXISTS"])?;
    Ok(AccountChange::Create { names: names(statement)?, kind: Kind::Role, if_not_exists, password: None })
}

pub(super) fn alter_user(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<AccountChange, Error> {
    let name = account(statement, context)?;
    match password(statement)? {
        Some(password) => Ok(AccountChange::SetPassword { name, password }),
        None => statement.expected_redacted("IDENTIFIED BY and a password"),
    }
}

pub(super) fn drop_user(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<AccountChange, Error> {
    let if_exists = if_exists(statement, &["EXISTS"])?;
    Ok(AccountChange::Drop { names: names(statement)?, kind: Kind::User, if_exists })
}

pub(super) fn drop_role(statement: &mut Cursor<'_>, _: &Context<'_>) -> Result<AccountChange, Error> {
    let if_exists = if_exists(statement, &["EXISTS"])?;
    Ok(AccountChange::Drop { names: names(statement)?, kind: Kind::Role, if_exists })
}

pub(super) fn grant(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<AccountChange, Error> {
    let granted = granted(statement, context)?;
    match statement.take("TO") {
        true => Ok(AccountChange::Grant { granted, to: names(statement)? }),
        false => statement.expected("TO and a user or role"),
    }
}

pub(super) fn revoke(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<AccountChange, Error> {
    let granted = granted(statement, context)?;
    match statement.take("FROM") {
        true => Ok(AccountChange::Revoke { granted, from: names(statement)? }),
        false => statement.expected("FROM and a user or role"),
    }
}

/// Parses SET ROLE and returns the updated session.
pub(super) fn set_role(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<SqlSession, Error> {
    let roles = ["ALL", "DEFAULT", "NONE"].into_iter().find(|word| statement.take(word));
    let roles = match roles {
        // All granted roles are active by default.
        Some("DEFAULT") => "ALL".to_owned(),
        Some(word) => word.to_owned(),
        None => names(statement)?.iter().map(UserName::as_str).collect::<Vec<_>>().join(","),
    };
    let mut session = context.session().clone();
    session.variables.insert(variables::ACTIVE_ROLES.to_owned(), roles);
    // Reject an oversized session now, instead of failing the next request.
    SqlSession::new(session.schema, session.variables, session.warnings).map_err(invalid)
}

fn if_exists(statement: &mut Cursor<'_>, rest: &[&str]) -> Result<bool, Error> {
    if !statement.take("IF") {
        return Ok(false);
    }
    match rest.iter().all(|word| statement.take(word)) {
        true => Ok(true),
        false => statement.expected(&rest.join(" ")),
    }
}

/// Parses a user or role name. `CURRENT_USER` and `USER()` refer to the requesting user.
pub(super) fn account(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<UserName, Error> {
    let typed = name(statement)?;
    let is = |word: &str| typed.as_str().eq_ignore_ascii_case(word);
    // Without parentheses, `user` is an ordinary user name.
    let is_call = (is("CURRENT_USER") || is("USER")) && statement.take_token(&Token::LParen);
    if is_call && !statement.take_token(&Token::RParen) {
        return statement.expected(")");
    }
    if is_call || is("CURRENT_USER") { context.user().parse().map_err(invalid) } else { Ok(typed) }
}

fn names(statement: &mut Cursor<'_>) -> Result<Vec<UserName>, Error> {
    let mut names = vec![name(statement)?];
    while statement.take_token(&Token::Comma) {
        names.push(name(statement)?);
    }
    Ok(names)
}

fn name(statement: &mut Cursor<'_>) -> Result<UserName, Error> {
    let typed = match statement.peek().token.clone() {
        Token::Word(word) => word.value,
        Token::SingleQuotedString(text) | Token::DoubleQuotedString(text) => text,
        _ => return statement.expected("the name of a user or role"),
    };
    statement.skip(1);
    // MySQL tools use the form `user@host`.
    let (name, host) = match typed.split_once('@') {
        Some((name, host)) => (name, Some(host.to_owned())),
        None if statement.take_token(&Token::AtSign) => (typed.as_str(), Some(statement.text("a host in quotes")?)),
        None => (typed.as_str(), None),
    };
    match host.filter(|host| host != "%") {
        Some(host) => Err(Error::Invalid(format!(
            "{name}@{host}: host-specific accounts are not supported; use {name} or '{name}'@'%'"
        ))),
        None => name.parse().map_err(invalid),
    }
}

/// `IDENTIFIED [WITH method] BY 'password'`.
fn password(statement: &mut Cursor<'_>) -> Result<Option<Verifier>, Error> {
    if !statement.take("IDENTIFIED") {
        return match statement.peek().token {
            Token::SingleQuotedString(_) | Token::DoubleQuotedString(_) => {
                statement.expected_redacted("IDENTIFIED BY and a password")
            }
            _ => Ok(None),
        };
    }
    let is_native = match statement.take("WITH") {
        false => false,
        true if statement.take("mysql_native_password") => true,
        true if statement.take("caching_sha2_password") => false,
        true => return statement.expected_redacted("caching_sha2_password or mysql_native_password"),
    };
    if !statement.take("BY") {
        return statement.expected_redacted("BY and a password in quotes");
    }
    let password = statement.secret("a password in quotes")?;
    // After an unescaped quote, the next token is the rest of the password.
    if !matches!(statement.peek().token, Token::EOF | Token::SemiColon | Token::Comma)
        && !is_next(statement, &["CHANGE"])
    {
        return statement.expected_redacted("end of statement or CHANGE KEY 'text'");
    }
    let verifier = match is_native {
        true => Verifier::native(&password),
        false => Verifier::sha2(&password, &Alphanumeric.sample_string(&mut rand::rng(), SALT_CHARS)),
    };
    verifier.map(Some).map_err(invalid)
}

/// Parses the privileges and roles before TO or FROM. An ON clause applies to all preceding privileges that lack one.
fn granted(statement: &mut Cursor<'_>, context: &Context<'_>) -> Result<Granted, Error> {
    let (mut granted, mut kinds, mut columns) = (Granted::default(), BTreeSet::new(), Vec::new());
    loop {
        if statement.take("ALL") {
            let _ = statement.take("PRIVILEGES");
            kinds.insert("ALL");
        } else if statement.take("PUSH") {
            if !statement.take("AS") {
                return statement.expected("AS and a node scope, such as TYPE tikv");
            }
            granted.privileges.insert(Privilege::Push(nodes(statement)?));
        } else if is_write(statement) {
            statement.skip(1);
            kinds.insert(WRITE.0);
        } else if let Some((kind, ..)) = KINDS.iter().find(|(kind, ..)| statement.take(kind)) {
            if *kind == "SELECT" && statement.take_token(&Token::LParen) {
                columns.extend(column_names(statement)?);
            } else {
                kinds.insert(kind);
            }
        } else {
            let is_foreign =
                is_next(statement, &["INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "EXECUTE", "SUPER"]);
            let role = name(statement)?;
            // Reject an unsupported privilege name only if ON follows. Without ON, the same word can be a role name.
            if is_foreign && is_next(statement, &["ON"]) {
                return Err(Error::Invalid(format!(
                    "Unum has no privilege {role}; use WRITE ON t for an operator table, PUSH AS TYPE t to push rows, or \
                     CONFIG ON TYPE t to change settings (see SHOW PRIVILEGES); {IF_FOR_DATABASE}"
                )));
            }
            granted.roles.insert(role);
        }
        let on = if statement.take("ON") { Some(object(statement, &kinds, context)?) } else { None };
        let goes_on = statement.take_token(&Token::Comma);
        if on.is_some() || !goes_on {
            granted.privileges.extend(of_columns(std::mem::take(&mut columns), on.as_ref())?);
            for kind in std::mem::take(&mut kinds) {
                granted.privileges.extend(privileges(statement, kind, on.as_ref())?);
            }
        }
        if !goes_on {
            return Ok(granted);
        }
    }
}

/// Whether the privilege `WRITE` is next. Without `ON`, the word is the name of a role.
fn is_write(statement: &Cursor<'_>) -> bool {
    let is_on = matches!(&statement.peek_ahead(1).token, Token::Word(word) if word.value.eq_ignore_ascii_case("ON"));
    is_on && is_next(statement, &[WRITE.0])
}

/// Parses column names up to and including the closing parenthesis.
fn column_names(statement: &mut Cursor<'_>) -> Result<Vec<ColumnName>, Error> {
    let mut names = Vec::new();
    loop {
        names.push(word(statement, "a column")?.parse().map_err(invalid)?);
        if statement.take_token(&Token::RParen) {
            return Ok(names);
        }
        if !statement.take_token(&Token::Comma) {
            return statement.expected(", or )");
        }
    }
}

fn of_columns(columns: Vec<ColumnName>, on: Option<&Object>) -> Result<Vec<Privilege>, Error> {
    match on {
        _ if columns.is_empty() => Ok(Vec::new()),
        Some(Object::Table(table)) if !RESERVED_TABLES.contains(&table.as_str()) => {
            let one = |column: ColumnName| Privilege::Select(Tables::Column(table.clone(), column));
            Ok(columns.into_iter().map(one).collect())
        }
        _ => Err(Error::Invalid(
            "column privileges require a single pushed table, for example SELECT (a, b) ON cluster_t".into(),
        )),
    }
}

/// The object of a privilege.
enum Object {
    /// `*`.
    Everything,
    Table(TableName),
    Nodes(Scope),
}

fn privileges(statement: &Cursor<'_>, kind: &str, on: Option<&Object>) -> Result<Vec<Privilege>, Error> {
    let of_all = || Privilege::all().into_iter().filter(|privilege| privilege.name() == kind).collect();
    Ok(match (kind, on) {
        ("ALL", None | Some(Object::Everything)) => Privilege::all().to_vec(),
        ("SELECT", None) => return statement.expected("ON * or ON a table"),
        ("CONFIG", None) => return statement.expected("ON and a node scope, such as TYPE tikv"),
        ("WRITE", Some(Object::Table(table))) => vec![Privilege::Write(table.clone())],
        ("WRITE", _) => return Err(Error::Invalid("WRITE is granted on one operator table; name it".into())),
        ("SELECT" | "ALL", Some(Object::Table(table))) => vec![Privilege::Select(Tables::Named(table.clone()))],
        ("CONFIG", Some(Object::Nodes(scope))) => vec![Privilege::Config(scope.clone())],
        (_, None | Some(Object::Everything)) => of_all(),
        (_, Some(Object::Table(_) | Object::Nodes(_))) => {
            return Err(Error::Invalid(format!(
                "{kind} cannot be granted on this object; SHOW PRIVILEGES lists the scope of each privilege"
            )));
        }
    })
}

fn object(statement: &mut Cursor<'_>, kinds: &BTreeSet<&str>, context: &Context<'_>) -> Result<Object, Error> {
    if everything(statement)? {
        return Ok(Object::Everything);
    }
    if kinds.contains("CONFIG") {
        return nodes(statement).map(Object::Nodes);
    }
    let first = word(statement, "a table")?;
    if !statement.take_token(&Token::Period) {
        return table(current_schema(context.session()), &first);
    }
    match first == DEFAULT_SCHEMA && statement.take_token(&Token::Mul) {
        // In MySQL, this grants nothing outside the schema.
        true if kinds.contains("ALL") => Err(Error::Invalid(format!(
            "ALL ON {DEFAULT_SCHEMA}.* is ambiguous; use SELECT ON * for the tables, or ALL ON *.* for every privilege"
        ))),
        true => Ok(Object::Everything),
        false => table(&first, &word(statement, "a table")?),
    }
}

/// `*` or `*.*`.
fn everything(statement: &mut Cursor<'_>) -> Result<bool, Error> {
    if !statement.take_token(&Token::Mul) {
        return Ok(false);
    }
    if statement.take_token(&Token::Period) && !statement.take_token(&Token::Mul) {
        return statement.expected("*");
    }
    Ok(true)
}

fn word(statement: &mut Cursor<'_>, what: &str) -> Result<String, Error> {
    let Token::Word(word) = statement.peek().token.clone() else { return statement.expected(what) };
    statement.skip(1);
    Ok(word.value.to_lowercase())
}

/// Resolves a table to its canonical name for privileges. A pushed table's `t` and `cluster_t` forms share privileges.
fn table(schema: &str, name: &str) -> Result<Object, Error> {
    if schema != DEFAULT_SCHEMA {
        return Err(Error::Invalid(format!(
            "cannot grant privileges on {schema}.{name}; grant them on the underlying {CLUSTER_PREFIX}* table \
             in schema {DEFAULT_SCHEMA}; {IF_FOR_DATABASE}"
        )));
    }
    let own = if RESERVED_TABLES.contains(&name) { name } else { cluster_table(name).unwrap_or(name) };
    TableName::of_record(own).map(Object::Table).map_err(invalid)
}

/// `ALL | * | TYPE tikv | NODE 'tikv/tikv_1' | 'tikv/*' | 'tikv/tikv_1'`.
fn nodes(statement: &mut Cursor<'_>) -> Result<Scope, Error> {
    const EXPECTED: &str = "ALL, TYPE and a node type, or NODE and 'type/id'";
    if statement.take("ALL") || everything(statement)? {
        return Ok(Scope::All);
    }
    if statement.take("TYPE") {
        let name = match statement.peek().token {
            Token::Word(_) => word(statement, EXPECTED)?,
            _ => statement.text("a node type")?,
        };
        return name.parse().map(Scope::Type).map_err(invalid);
    }
    let _ = statement.take("NODE");
    let text = match statement.peek().token {
        Token::Word(_) => {
            let node_type = word(statement, EXPECTED)?;
            if !statement.take_token(&Token::Div) {
                return statement.expected("/ and a node ID");
            }
            format!("{node_type}/{}", word(statement, "a node ID, or 'type/id' in quotes")?)
        }
        _ => statement.text(EXPECTED)?,
    };
    match text.split_once('/') {
        Some((node_type, "*")) => node_type.parse::<NodeName>().map(Scope::Type).map_err(invalid),
        Some((node_type, id)) => NodeKey::parse(node_type, id).map(Scope::Node).map_err(invalid),
        None => Err(Error::Invalid(format!("{text} is not a valid node scope; use 'type/id' or TYPE {text}"))),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use unum_catalog::change::CatalogChange;
    use unum_dialect::syntax::Tokens;

    use super::*;
    use crate::Limits;
    use crate::statement::{Command, Statement, parse};

    fn parsed(sql: &str) -> Result<AccountChange, String> {
        let session = SqlSession::new(String::new(), BTreeMap::new(), Vec::new()).expect("an empty session");
        let limits = Limits { memory_bytes: 0, rows: 0, bytes: 0 };
        let context = Context::new(&session, &limits, "unum/unum_1", "me", 1.into());
        let tokens = Tokens::parse(sql).map_err(|error| error.to_string())?;
        match parse(&tokens, None, &context) {
            Ok(Statement::Command(Command::Change { change: CatalogChange::Account(change), .. })) => Ok(change),
            Ok(other) => panic!("{sql}: {other:?}"),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn syntax_error_omits_a_misplaced_password() {
        for start in [
            "CREATE USER a IDENTIFIED",
            "CREATE USER a IDENTIFIED WITH",
            "ALTER USER a",
            "CREATE USER a",
            "CREATE USER a IDENTIFIED BY 'long enough'",
        ] {
            let error = parsed(&format!("{start} 'hunter2'")).expect_err(start);
            assert!(error.contains("Expected") && !error.contains("hunter2"), "{error}");
        }
    }

    /// The output of SHOW GRANTS is valid input for GRANT.
    #[test]
    fn displayed_privileges_parse_back_unchanged() {
        let scopes = ["ALL", "TYPE tikv", "NODE 'tikv/tikv_1'"];
        let on = scopes.iter().flat_map(|scope| [format!("CONFIG ON {scope}"), format!("PUSH AS {scope}")]);
        let tables =
            ["SELECT ON *", "SELECT ON cluster_slow_query", "SELECT (query) ON cluster_slow_query", "SELECT ON nodes"];
        let tables = tables.map(str::to_owned);
        let plain = KINDS.iter().filter(|(_, on, _)| on.is_empty()).map(|(kind, ..)| (*kind).to_owned());
        for shown in on.chain(tables).chain(plain) {
            let Ok(AccountChange::Grant { granted, to }) = parsed(&format!("GRANT {shown} TO ann")) else {
                panic!("{shown}")
            };
            let privileges: Vec<String> = granted.privileges.iter().map(ToString::to_string).collect();
            assert_eq!((privileges, to), (vec![shown], vec!["ann".parse().unwrap()]));
        }
    }

    #[test]
    fn alternative_grant_syntax_is_parsed_or_rejected_with_a_reason() {
        for (sql, same) in [
            ("grant select on *.* to 'ann'@'%'", "GRANT SELECT ON * TO ann"),
            ("GRANT SELECT ON unum.cluster_slow_query TO ann", "GRANT SELECT ON cluster_slow_query TO ann"),
            ("GRANT SELECT ON `slow_query` TO ann", "GRANT SELECT ON cluster_slow_query TO ann"),
            ("GRANT SELECT, PROCESS ON *.* TO ann", "GRANT SELECT ON *, PROCESS TO ann"),
            (
                "GRANT SELECT ON nodes, reader, CONFIG ON ALL TO ann",
                "GRANT reader, CONFIG ON *, SELECT ON nodes TO ann",
            ),
            (
                "GRANT SELECT (`a`, B) ON unum.cluster_t, PROCESS TO ann",
                "GRANT SELECT (a) ON cluster_t, SELECT (b) ON cluster_t, PROCESS TO ann",
            ),
            ("GRANT ALL PRIVILEGES ON *.* TO ann", "GRANT ALL TO ann"),
            ("GRANT ALL ON cluster_t TO ann", "GRANT SELECT ON cluster_t TO ann"),
            ("GRANT PUSH AS 'tidb/*' TO ann", "GRANT PUSH AS TYPE tidb TO ann"),
            ("GRANT CONFIG ON tikv/tikv_1 TO ann", "GRANT CONFIG ON NODE 'tikv/tikv_1' TO ann"),
        ] {
            assert_eq!(parsed(sql), parsed(same), "{sql}");
            assert!(parsed(sql).is_ok(), "{sql}");
        }
        let made = parsed("CREATE USER IF NOT EXISTS Ann IDENTIFIED WITH mysql_native_password BY 'x'");
        assert!(
            matches!(&made, Ok(AccountChange::Create { names, if_not_exists: true, .. }) if names[0].as_str() == "Ann")
        );
        assert!(
            matches!(parsed("ALTER USER USER() IDENTIFIED BY 'x'"), Ok(AccountChange::SetPassword { name, .. }) if name.as_str() == "me")
        );
        assert!(
            matches!(parsed("ALTER USER user IDENTIFIED BY 'x'"), Ok(AccountChange::SetPassword { name, .. }) if name.as_str() == "user")
        );
        for (sql, part) in [
            ("GRANT SELECT TO ann", "ON * or ON a table"),
            ("GRANT SELECT (a) ON * TO ann", "require a single pushed table"),
            ("GRANT SELECT (name) ON nodes TO ann", "require a single pushed table"),
            ("GRANT SELECT (a b) ON cluster_t TO ann", ", or )"),
            ("GRANT CONFIG ON cluster_config TO ann", "/ and a node ID"),
            ("GRANT PROCESS ON cluster_t TO ann", "SHOW PRIVILEGES"),
            ("GRANT SELECT ON information_schema.tables TO ann", "cannot grant privileges on"),
            ("GRANT reader", "TO and a user or role"),
            ("GRANT reader TO ann WITH ADMIN OPTION", "end of statement"),
            ("CREATE USER 'ann'@'localhost'", "host-specific accounts"),
            ("CREATE USER a, b IDENTIFIED BY 'x'", "one at a time"),
            ("CREATE USER a IDENTIFIED BY ''", "empty"),
            ("CREATE USER a IDENTIFIED BY x", "in quotes"),
            ("CREATE USER", "the name of a user"),
            ("DROP USER IF ann", "EXISTS"),
        ] {
            let error = parsed(sql).expect_err(sql);
            assert!(error.contains(part), "{sql}: {error}");
        }
    }
}
