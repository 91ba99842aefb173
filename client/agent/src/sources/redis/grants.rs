//! Creates the monitoring user, and finds the commands that it may not run.

use ::redis::{RedisError, Value as Reply, cmd};
use async_trait::async_trait;
use sha2::{Digest, Sha256};

use super::{Info, MultiplexedConnection, Redis, error_text, gaps, is_refusal, text};
use crate::sources::grants::{Accounts, Script, Statement};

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

const TEMPORARY: &str = "a restart discards ACL changes until you save them with ACL SAVE or CONFIG REWRITE";

/// Runs a command whose arguments contain no spaces.
async fn run(connection: &mut MultiplexedConnection, line: &str) -> Result<Reply, RedisError> {
    let words: Vec<_> = line.split(' ').collect();
    cmd(words[0]).arg(&words[1..]).query_async(connection).await
}

#[async_trait]
impl Accounts for Redis {
    async fn log_in(&self) -> Result<(), String> {
        match text(&mut self.open().await?, &["INFO"]).await {
            Ok(info) => gaps::sentinel(&Info::of(&info)).map_or(Ok(()), Err),
            // A new user may not run INFO yet.
            Err(error) if is_refusal(&error) => Ok(()),
            Err(error) => Err(error_text(&error)),
        }
    }

    async fn missing(&self, allow_kill: bool) -> Result<Script, String> {
        let (mut connection, mut rules) = (self.open().await?, Vec::new());
        for (rule, probe) in [&READ[..], if allow_kill { &KILL[..] } else { &[] }].concat() {
            match run(&mut connection, probe).await {
                Err(error) if error.code() == Some("NOPERM") => rules.push(rule),
                Err(error) if error.code() == Some("NOAUTH") || !is_refusal(&error) => return Err(error_text(&error)),
                _ => {}
            }
        }
        if rules.is_empty() {
            return Ok(Script::default());
        }
        let user = self.user();
        let statement = format!("ACL SETUSER {user} {}", rules.join(" "));
        Ok(Script { statements: vec![statement.into()], notes: vec![TEMPORARY.into()] })
    }

    async fn exists(&self, user: &str) -> Result<bool, String> {
        // Recognize a Sentinel before an account is created on it.
        self.log_in().await?;
        let reply = cmd("ACL").arg("GETUSER").arg(user).query_async::<Reply>(&mut self.open().await?).await;
        Ok(reply.map_err(|error| error_text(&error))? != Reply::Nil)
    }

    async fn create(&self, user: &str, password: &str) -> Result<(), String> {
        let hash: String = Sha256::digest(password).iter().map(|byte| format!("{byte:02x}")).collect();
        let arguments = ["SETUSER", user, "on", &format!("#{hash}")];
        cmd("ACL").arg(&arguments).exec_async(&mut self.open().await?).await.map_err(|error| error_text(&error))
    }

    async fn execute(&self, statement: &Statement) -> Result<Option<String>, String> {
        let mut connection = self.open().await?;
        run(&mut connection, &statement.text).await.map_err(|error| error_text(&error))?;
        let has_file = super::settings::get(&mut connection, "aclfile").await.is_ok_and(|path| !path.is_empty());
        let saved = run(&mut connection, if has_file { "ACL SAVE" } else { "CONFIG REWRITE" }).await;
        Ok(saved.err().map(|error| format!("{TEMPORARY}, which failed: {}", error_text(&error))))
    }
}
