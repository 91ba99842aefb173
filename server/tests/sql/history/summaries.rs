//! Totals outlive the samples of summarized blocks.

use unum_catalog::Command;
use unum_history::derived::Content;
use unum_proto::stored::history_change::Kind;
use unum_proto::stored::history_step::Kind as Step;

use super::Replica;
use super::increases::{add_samples, seeded, simulate, sorted_rows};

/// Applies a step, and then deletes what a replica would.
fn step(replica: &mut Replica, step: Step) {
    replica.apply(Command::StepHistory { at_us: replica.now_us(), step });
    let blocks = replica.fixture.state.history().blocks();
    replica.store.retain(|info| blocks.contains(&info.unit.block()));
    replica.maintain_derived();
}

fn summaries(replica: &Replica) -> usize {
    replica.store.derived().iter().filter(|file| file.header().content == Content::Summary).count()
}

#[tokio::test]
async fn totals_are_the_same_after_their_samples_have_expired() {
    let mut replica = simulate(4, 135, 1, &mut seeded());
    let mut answers = Vec::new();
    for call in [
        "totals('statements_summary', 1, 135)",
        "totals('statements_summary', 60, 120)",
        "totals('status', 1, 130, 60)",
        "rates('statements_summary', 1, 135, 60)",
        "node_totals('statements_summary', 1, 135)",
        "node_totals('statements_summary', 60, 135, '10m')",
    ] {
        let sql = format!("SELECT * FROM {call}");
        answers.push((sorted_rows(&mut replica, &sql).await, replica.warnings.clone(), sql));
    }
    step(&mut replica, Step::SummarizeThrough(1));
    let directory = replica.store.directory().to_owned();
    replica.open_store(&directory, None);
    assert_eq!(summaries(&replica), 4);
    for (rows, warnings, sql) in answers {
        assert!(rows.len() > 1, "{sql}");
        assert_eq!((sorted_rows(&mut replica, &sql).await, &replica.warnings), (rows, &warnings), "{sql}");
    }
    replica
        .fails("SELECT * FROM deltas('statements_summary', 60, 135)", "sample 60 does not exist or has expired")
        .await;
}

#[tokio::test]
async fn a_block_keeps_its_first_interval_if_its_predecessor_is_summarized_before_it_is_complete() {
    for summarized_at in [61, 70] {
        let mut replica = Replica::new();
        add_samples(&mut replica, summarized_at);
        step(&mut replica, Step::SummarizeThrough(0));
        add_samples(&mut replica, 125 - summarized_at);
        step(&mut replica, Step::SummarizeThrough(1));
        replica.check("SELECT SUM(exec_count) FROM totals('statements_summary', 1, 125)", "124").await;
        replica.check_warnings(&[]);
    }
}

#[tokio::test]
async fn totals_return_with_their_files() {
    const TOTAL: &str = "SELECT SUM(exec_count) FROM totals('statements_summary', 1, 66)";
    let mut replica = Replica::new();
    add_samples(&mut replica, 66);
    step(&mut replica, Step::SummarizeThrough(0));
    let [present, absent] = ["derived", "elsewhere"].map(|name| replica.store.directory().join(name));
    std::fs::rename(&present, &absent).unwrap();
    // This rebuilds the increases of the open block, without the interval from sample 60.
    replica.maintain_derived();
    assert_eq!(summaries(&replica), 0);

    for entry in absent.read_dir().unwrap() {
        let entry = entry.unwrap();
        for extension in ["derived", "copy.derived"] {
            std::fs::copy(entry.path(), present.join(entry.file_name()).with_extension(extension)).unwrap();
        }
    }
    replica.maintain_derived();
    assert_eq!(summaries(&replica), 1);
    replica.check(TOTAL, "65").await;
    replica.check_warnings(&[]);
}

#[tokio::test]
async fn a_query_says_which_totals_it_lacks() {
    const TOTAL: &str = "SELECT SUM(exec_count) FROM totals('statements_summary', ";
    const RETENTION: &str = "SELECT content, first_sample_id FROM information_schema.history_retention";
    let mut replica = Replica::new();
    add_samples(&mut replica, 185);
    step(&mut replica, Step::SummarizeThrough(2));
    replica.check(RETENTION, "samples,181; totals,1").await;
    replica.check(&format!("{TOTAL} 30, 150)"), "60").await;
    replica.check_warnings(&["so the range starts at sample 60", "so the range ends at sample 120"]);
    replica.check(&format!("{TOTAL} 70, 110)"), "").await;
    replica.check_warnings(&["widen the range"]);
    let rates = "SELECT sample_id, ROUND(60 * exec_count) FROM rates('statements_summary', 60, 182, '1m') ORDER BY 1";
    replica.check(rates, "120,1.0; 180,1.0; 181,1.0; 182,1.0").await;
    replica.check_warnings(&["counts in the bucket of its last sample"]);

    step(&mut replica, Step::ExpireThrough(0));
    replica.check(RETENTION, "samples,181; totals,120").await;
    replica.check(&format!("{TOTAL} NOW() - INTERVAL 10 YEAR, 185)"), "65").await;
    replica.store.derived().iter().filter(|file| file.header().block() == 2).for_each(|file| file.discard());
    replica.check(&format!("{TOTAL} 120, 185)"), "5").await;
    replica.check_warnings(&["this replica has no totals of them"]);

    assert_eq!(summaries(&replica), 1);
    replica.change_history(Kind::Purge("statements_summary".into()));
    replica.maintain_derived();
    assert_eq!(summaries(&replica), 0);
}
