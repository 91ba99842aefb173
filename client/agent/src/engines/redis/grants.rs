//! Creates the monitoring user, and finds the commands that it may not run.

use ::redis::{RedisError, Value as Reply, cmd};
use async_trait::async_trait;
use sha2::{Digest, Sha256};

use super::{Info, MultiplexedConnection, Redis, error_text, gaps, is_refusal, saved_user, text};
use crate::source::grants::{Accounts, Configured, Script, Statement};
use crate::source::{Capability, SourceError};

/// Each ACL rule, with a command that is denied without it and has no effect.
const READ: [(&str, &str); 5] = [
    ("+info", "INFO server"),
    ("+client|list", "CLIENT LIST TYPE master"),
    ("+slowlog|get", "SLOWLOG GET 0"),
    ("+config|get", "CONFIG GET port"),
    ("+latency|latest", "LATENCY LATEST"),
];

/// The ACL rules needed to kill sessions, each with a harmless command that tests it. The server checks the ACL before
/// it rejects the invalid ID.
const KILL: [(&str, &str); 2] = [("+client|kill", "CLIENT KILL ID none"), ("+client|unblock", "CLIENT UNBLOCK none")];

const CLUSTER: (&str, &str) = ("+cluster|info", "CLUSTER INFO");

/// No setting has this name. `+config|rewrite` is left to the user, because it lets the agent replace the server's
/// configuration file.
const CONFIG: (&str, &str) = ("+config|set", "CONFIG SET unum-no-such-setting 0");

const NOT_PERSISTED: &str = "to keep the changes of SET CONFIG across a restart, the source needs config_file, or the \
    account needs +config|rewrite, with which the server replaces its whole configuration file";

const TEMPORARY: &str = "ACL changes are lost when the server restarts, unless you copy the user's line from ACL LIST \
    to the server's ACL file or, if it has none, its configuration file";

/// Runs a command whose arguments contain no spaces.
async fn run(connection: &mut MultiplexedConnection, line: &str) -> Result<Reply, RedisError> {
    let words: Vec<_> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query_async(connection).await
}

impl Redis {
    /// The file from which the server loads its users, and the line for `user`, which has only hashes of passwords.
    async fn definition(&self, user: &str) -> Result<(String, String), String> {
        let mut connection = self.open().await?;
        let lines = cmd("ACL").arg("LIST").query_async::<Vec<String>>(&mut connection).await;
        let lines = lines.map_err(|error| error_text(&error))?;
        let line = lines.into_iter().find(|line| line.split(' ').nth(1) == Some(user)).ok_or("the user was deleted")?;
        let file = match super::settings::get(&mut connection, "aclfile").await {
            Ok(path) if path.is_empty() => "its configuration file".to_owned(),
            Ok(path) => format!("its ACL file {path}"),
            Err(error) if is_refusal(&error) => "its ACL file or, if it has none, its configuration file".to_owned(),
            Err(error) => return Err(error_text(&error)),
        };
        Ok((file, line))
    }
}

#[async_trait]
impl Accounts for Redis {
    async fn log_in(&self) -> Result<(), SourceError> {
        match text(&mut self.open().await?, &["INFO"]).await {
            Ok(info) => gaps::sentinel(&Info::of(&info)).map_or(Ok(()), |why| Err(why.into())),
            // A new user may not run INFO yet.
            Err(error) if is_refusal(&error) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn missing(&self, capabilities: &[Capability]) -> Result<Script, SourceError> {
        let (mut connection, mut rules) = (self.open().await?, Vec::new());
        let may_be_cluster = match text(&mut connection, &["INFO", "cluster"]).await {
            Ok(info) => Info::of(&info).get("cluster_enabled") == Some("1"),
            // A new user may not run INFO yet.
            Err(error) if is_refusal(&error) => true,
            Err(error) => return Err(error.into()),
        };
        let mut probes = READ.to_vec();
        probes.extend(may_be_cluster.then_some(CLUSTER));
        probes.extend(KILL.into_iter().filter(|_| capabilities.contains(&Capability::Kill)));
        probes.extend(capabilities.contains(&Capability::Config).then_some(CONFIG));
        for (rule, probe) in probes {
            match run(&mut connection, probe).await {
                Err(error) if error.code() == Some("NOPERM") => rules.push(rule),
                Err(error) if error.code() == Some("NOAUTH") || !is_refusal(&error) => return Err(error.into()),
                _ => {}
            }
        }
        let mut script = Script::default();
        if !rules.is_empty() {
            script.statements.push(format!("ACL SETUSER {} {}", self.user(), rules.join(" ")).into());
            script.notes.push(TEMPORARY.into());
        }
        if capabilities.contains(&Capability::Config) && self.spec.config_file.is_none() {
            script.notes.push(NOT_PERSISTED.into());
        }
        Ok(script)
    }

    async fn exists(&self, user: &str) -> Result<bool, SourceError> {
        // Recognize a Sentinel before an account is created on it.
        Accounts::log_in(self).await?;
        let reply = cmd("ACL").arg("GETUSER").arg(user).query_async::<Reply>(&mut self.open().await?).await;
        Ok(reply? != Reply::Nil)
    }

    async fn create(&self, user: &str, password: &str) -> Result<(), SourceError> {
        let hash: String = Sha256::digest(password).iter().map(|byte| format!("{byte:02x}")).collect();
        let arguments = ["SETUSER", user, "on", &format!("#{hash}")];
        cmd("ACL").arg(&arguments).exec_async(&mut self.open().await?).await.map_err(SourceError::from)
    }

    async fn execute(&self, statement: &Statement) -> Result<(), SourceError> {
        run(&mut self.open().await?, &statement.text).await.map(drop).map_err(SourceError::from)
    }

    async fn configure(&self, user: &str) -> Result<Configured, SourceError> {
        // The default user is the applications' too, and a line for it would override `requirepass`.
        if user == "default" {
            return Ok(Configured::default());
        }
        let (file, line) = self.definition(user).await?;
        saved_user::save(self, user, &line).await.map_err(|why| {
            SourceError::from(format!("{why}; to keep the account across a restart, add this line to {file}:\n{line}"))
        })
    }

    /// `CONFIG REWRITE` and `ACL SAVE` are not used, because they replace a whole file with the server's current state.
    /// That would also save other people's temporary changes, and discard edits that the server has not loaded.
    async fn how_to_persist(&self, user: &str) -> Option<String> {
        Some(match self.definition(user).await {
            Ok((file, line)) => format!(
                "the account {user} is lost when the server restarts, unless you add this line to {file}, in place of \
                 any other line for this user:\n{line}"
            ),
            Err(why) => format!("{TEMPORARY} (cannot read that line: {why})"),
        })
    }
}
