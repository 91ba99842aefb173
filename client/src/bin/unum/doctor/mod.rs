//! `unum doctor`: examines every replica and prints a verdict per check, with a remedy per problem.
//!
//! [`survey`] collects the facts without needing a quorum, and [`checks`] judges them without I/O.

mod alarms;
mod checks;
mod report;
mod survey;

use unum_sdk::{Certificates, Error};

use self::report::Verdict;
use crate::{Connection, print};

pub(crate) async fn run(connection: Connection) -> Result<(), Error> {
    // An invalid certificate is a finding here, so it must not stop the examination.
    let certificates = connection.certificates()?;
    let survey = survey::collect(&connection, certificates.clone()).await?;
    let checks = checks::all(&survey);
    checks.iter().flat_map(report::Check::lines).try_for_each(|line| print(&line))?;

    let valid = certificates.iter().try_for_each(Certificates::check_validity);
    valid.map_err(|invalid| Error::NotPermitted(invalid.to_string()))?;
    if survey.replicas.is_empty() {
        return Err(Error::Unreachable {
            endpoints: connection.endpoints,
            last: "no check could run; apply the remedy above".into(),
        });
    }
    let count = |verdict| checks.iter().filter(|check| check.has(verdict)).count();
    let (failed, unknown) = (count(Verdict::Failed), count(Verdict::Unknown));
    let summary = format!("{failed} failed, {unknown} incomplete, {} with warnings", count(Verdict::Warning));
    match failed + unknown {
        0 => print(&format!("checks: {summary}")),
        _ => Err(Error::Refused(format!("checks: {summary}"))),
    }
}
