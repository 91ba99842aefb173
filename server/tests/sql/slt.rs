//! Runs the SQL logic tests in `server/tests/slt/` on an in-memory state.
//!
//! `chaos-tests` runs the same files over gRPC on three replicas. `UNUM_SLT_UPDATE=1` overwrites the expected results;
//! review the diff before committing.

use sqllogictest::Runner;

use crate::fixture::{Fixture, LIMITS};
use crate::harness;

#[tokio::test]
async fn the_sql_tests_pass_on_a_state_in_memory() {
    let files = harness::files();
    assert!(files.len() >= 10, "the SQL tests were not found");
    for file in files {
        let mut runner = Runner::new(async || Ok(Fixture::new(LIMITS)));
        if std::env::var_os("UNUM_SLT_UPDATE").is_some() {
            let updated = runner.update_test_file(
                &file,
                " ",
                sqllogictest::default_validator,
                sqllogictest::default_normalizer,
                sqllogictest::strict_column_validator,
            );
            updated.await.unwrap();
            continue;
        }
        runner.with_column_validator(sqllogictest::strict_column_validator);
        if let Err(error) = runner.run_file_async(&file).await {
            panic!("{}: {}", file.display(), error.display(false));
        }
    }
}
