//! TODO

pub mod certificate_renewal;
pub mod enrollment;
pub mod login;
pub mod mysql_scramble;
pub mod principal;
