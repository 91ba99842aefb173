//! The state that the `/v1` routes share.

use std::sync::Arc;

use unum_service::auth::login::LogInService;
use unum_service::query::QueryService;

use super::host_names::HostNames;

/// The services behind the `/v1` routes.
#[derive(Debug, Clone)]
pub struct QueryApi {
    /// Runs statements.
    pub queries: Arc<QueryService>,
    /// Verifies passwords and tokens.
    pub log_ins: LogInService,
    /// Rejects SQL from other hosts. Set without `--certs` and `--insecure`, where the port may be open only for monitoring.
    pub local_only: bool,
    /// The names that are served without TLS.
    pub hosts: HostNames,
}
