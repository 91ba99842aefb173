//! Authentication, authorization and auditing.

mod audit;
mod certificate_rotation;
mod certificates;
mod enrollment;
mod external_ca;
mod grants;
mod revocation;
mod unauthenticated;
