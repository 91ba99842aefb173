//! The login of an administrator who has no password, as in a database that a distribution installed.
//!
//! Such a server recognizes the system user on its Unix socket: PostgreSQL its own, and MySQL root.

use unum_host::Program;

use super::administrator::login;
use super::target::Target;
use crate::readers::system_user::SystemUser;
use crate::source::SourceError;

pub(super) struct SystemLogin {
    /// The server, at its socket.
    pub target: Target,
    pub user: SystemUser,
}

impl SystemLogin {
    /// Returns a login that works, if this process is root and the server is on this host.
    pub(super) fn find(target: &Target, name: &str, program: &Program) -> Option<Self> {
        if !rustix::process::geteuid().is_root() || target.conventions().system_client.is_none() {
            return None;
        }
        let port = target.loopback_port();
        let sockets = if port.is_some() { target.at_system_sockets() } else { vec![target.clone()] };
        sockets.into_iter().filter_map(Self::at).find(|found| {
            found.check(name, port, program).unwrap_or_else(|why| {
                tracing::debug!(%why, "the administrator cannot log in by system user");
                false
            })
        })
    }

    fn at(target: Target) -> Option<Self> {
        let socket = std::fs::metadata(target.socket()?).ok()?;
        let user = target.database.system_administrator(&socket);
        Some(Self { target, user })
    }

    /// Whether the login works, and reaches the server at the loopback `port`, which could also lead to a container.
    fn check(&self, name: &str, port: Option<u16>, program: &Program) -> Result<bool, SourceError> {
        let spec = login(&self.target, &self.target.default_spec(), name, None).ok_or("no password")?;
        let admin = self.target.database.accounts(&spec, program)?;
        match port {
            Some(port) => self.user.call(spec.timeout, admin.listens_on_loopback(port)),
            None => self.user.call(spec.timeout, admin.log_in()).map(|()| true),
        }
    }
}
