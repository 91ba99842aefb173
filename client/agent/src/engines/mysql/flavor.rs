//! The products that speak the MySQL protocol.

/// The server product.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flavor {
    Mysql,
    Mariadb,
    Tidb,
}

impl Flavor {
    pub(super) fn of(version: &str) -> Self {
        match version.to_lowercase() {
            version if version.contains("tidb") => Self::Tidb,
            version if version.contains("mariadb") => Self::Mariadb,
            _ => Self::Mysql,
        }
    }
}
