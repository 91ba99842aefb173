//! Opts a database in to `CREATE COLLECTOR`: creates an account without privileges, and adds it to the source.

use toml_edit::{InlineTable, Value};
use unum_host::Program;
use unum_sdk::{DiagnosticCode, Error};

use super::add::{new_password, path_value};
use super::administrator::{Access, Admin, Request, variable};
use super::edit::{AgentFile, name};
use super::source_edit::{Change, changed};
use super::target::{Target, sanitize};
use crate::engines::Database;
use crate::runtime::check::{Print, SCRIPT_TIMEOUT};
use crate::runtime::manifest::NodeSpec;
use crate::source::Account;
use crate::source::{Secret, within};

const PASSWORD_VARIABLE: &str = "UNUM_COLLECTOR_PASSWORD";

/// The collectors' account, which is named after the monitoring account.
pub(super) fn user_of(target: &Target) -> String {
    format!("{}_collector", target.user)
}

/// Returns which grants would let collectors read too much, or fails if the database runs none.
pub(super) fn check_kind(database: &dyn Database) -> Result<&'static str, Error> {
    let unsupported =
        || Error::Refused(format!("a {} source cannot run collectors; omit that option", database.name()));
    database.conventions().collector_caution.ok_or_else(unsupported)
}

/// Whether the source with this index has a working account.
pub(super) async fn is_ready(node: &NodeSpec, number: usize) -> bool {
    let source = &node.sources[number];
    let Some(account) = &source.collector else { return false };
    source.engine().probe_collectors(source, account).await.is_ok()
}

/// Sets the key `collector` of the source with this index, or repairs the account that an earlier call has set.
pub(super) async fn allow(
    file: &AgentFile,
    (node, number): (&NodeSpec, usize),
    admin: Option<&Admin<'_>>,
    note: Print,
) -> Result<(), Error> {
    let source = &node.sources[number];
    let (target, _) = Target::of_entry(source.url.as_deref().unwrap_or_default())?;
    let user = user_of(&target);
    let file_name = format!("{}@{}.password", sanitize(&user), sanitize(&target.server()));
    let path = file.directory().join(&file_name);
    let failed = |why: String| Error::Refused(format!("cannot allow collectors for {}: {why}", name(node)));
    if let Some(account) = &source.collector {
        let Err(why) = source.engine().probe_collectors(source, account).await else { return Ok(()) };
        let is_saved = matches!(&account.password, Some(Secret::File(own)) if own.ends_with(&file_name));
        if account.user != user || !is_saved || why.code != DiagnosticCode::AuthenticationFailed {
            return Err(failed(why.message));
        }
    }
    let secret = InlineTable::from_iter([("file", path_value(&path)?)]);
    let value = InlineTable::from_iter([("user", Value::from(user.as_str())), ("password", secret.into())]);
    let changes = [Change::Set("collector", value.into())];
    let edit = |text: &str| changed(text, node, number, &changes);
    file.check_edit(edit)?;

    let remedy = format!("set {PASSWORD_VARIABLE} if the account {user} exists, or pass --admin USER to create it");
    let password = match variable(PASSWORD_VARIABLE)? {
        Some(password) => password,
        None if path.exists() => Secret::File(path.clone()).now().await.map_err(failed)?,
        None if admin.is_some() => new_password()?,
        None => return Err(failed(remedy)),
    };
    // Save the password before creating the account, so that an interrupted command can be repeated.
    file.save_password(&file_name, &password)?;
    if let Some(admin) = admin {
        let request = Request::CreateForCollectors(Access::of(source), password);
        if admin.ask::<bool>(request).await.map_err(|why| failed(why.text))? {
            note(&format!("Created the account {user}. Its password is in {}.", path.display()))?;
        }
    }
    let account = Account { user: user.clone(), password: Some(Secret::File(path)) };
    if let Err(why) = source.engine().probe_collectors(source, &account).await {
        let is_login = why.code == DiagnosticCode::AuthenticationFailed;
        return Err(failed(if is_login { format!("{}; {remedy}", why.message) } else { why.message }));
    }
    file.edit(edit)?;
    let caution = check_kind(target.database)?;
    note(&format!("Collectors now run on {} as {user}. Grant that account what they may read.", name(node)))?;
    note(&format!("Their results are not redacted: {caution}."))
}

/// Tells what the account of the source with this index can do without any grant.
pub(super) async fn review(node: &NodeSpec, number: usize, program: &Program, note: Print) -> Result<(), Error> {
    let source = &node.sources[number];
    let Some((account, database)) = source.collector.as_ref().zip(source.engine().database()) else {
        return Ok(());
    };
    let accounts = database.accounts(source, program).map_err(Error::Refused)?;
    match within(SCRIPT_TIMEOUT, accounts.reach_of(&account.user)).await {
        Ok(notes) => notes.iter().try_for_each(|text| note(text)),
        Err(why) => note(&format!("warning: cannot check what {} may do: {why}", account.user)),
    }
}
