//! Runs `unum-sim`. A seed's outcome does not depend on the machine's load.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used)]

use std::process::Command;

use unum_chaos_tests::harness::cluster::binary;
use unum_chaos_tests::scenarios::planted::VARIABLE;

/// Returns the output, as an error if the run has failed.
fn simulate(arguments: &str, bug: Option<&str>) -> Result<String, String> {
    let mut command = Command::new(binary("unum-sim").unwrap());
    command.args(arguments.split(' ')).env_remove("RUST_LOG").envs(bug.map(|bug| (VARIABLE, bug)));
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[track_caller]
fn passes(arguments: &str) -> String {
    simulate(arguments, None).unwrap_or_else(|output| panic!("{output}"))
}

#[test]
fn a_seed_gives_the_same_trace_twice() {
    let trace = || passes("run faults --seconds=3 --seed=5 --trace");
    let first = trace();
    assert!(first.contains("fault: "), "{first}");
    for (line, again) in first.lines().zip(trace().lines()) {
        assert_eq!(line, again);
    }
}

#[test]
fn a_silent_node_turns_stale_and_down_on_time() {
    passes("run liveness");
}

#[test]
fn results_follow_a_stop_a_crash_and_a_power_cut() {
    passes("run departure");
}

#[test]
fn a_restarted_process_never_leaves_results() {
    passes("run successor");
}

#[test]
#[ignore = "area tier"]
fn processes_that_restart_during_an_outage_stay_up() {
    passes("run comeback");
}

#[test]
#[ignore = "area tier"]
fn a_standby_displaces_only_a_dead_holder() {
    passes("run standby");
}

#[test]
#[ignore = "area tier"]
fn a_replicas_restart_is_no_crash_of_its_nodes() {
    passes("run restarts");
}

#[test]
fn an_outage_is_not_held_against_nodes() {
    passes("run outage");
}

#[test]
fn nodes_do_not_age_while_the_only_replica_is_suspended() {
    passes("run suspension");
}

#[test]
#[ignore = "area tier"]
fn nodes_stay_up_through_an_overload_and_an_election() {
    passes("run pace");
}

#[test]
#[ignore = "area tier"]
fn nodes_leave_an_isolated_replica_in_time() {
    passes("run isolation");
}

#[test]
#[ignore = "area tier"]
fn nodes_leave_a_slow_replica_that_hangs_in_time() {
    passes("run hang");
}

#[test]
#[ignore = "area tier"]
fn nodes_leave_a_replica_that_hangs_after_an_outage_in_time() {
    passes("run relapse");
}

#[test]
#[ignore = "area tier"]
fn nodes_outlast_two_replicas_that_hang_in_turn() {
    passes("sweep pursuit --first=1 --seeds=4");
}

#[test]
#[ignore = "area tier"]
fn a_member_restarts_without_the_replica_that_it_joined_through() {
    passes("sweep rejoin --first=7 --seeds=2");
}

#[test]
#[ignore = "area tier"]
fn a_clock_jump_neither_shortens_nor_pauses_a_bake() {
    passes("run bake");
}

#[test]
#[ignore = "area tier"]
fn the_guard_tells_a_crash_from_a_deploy() {
    passes("run canary");
}

#[test]
#[ignore = "area tier"]
fn down_nodes_and_unused_tables_expire() {
    passes("run expiry");
}

#[test]
#[ignore = "area tier"]
fn random_faults_break_no_guarantee() {
    passes("sweep faults --seconds=30 --first=1 --seeds=6");
}

#[test]
#[ignore = "area tier"]
fn rollouts_survive_random_faults() {
    passes("sweep rollouts --first=1 --seeds=2");
}

/// Each planted bug must cause the message that it causes on real processes, unless another check is quicker.
#[cfg(debug_assertions)]
mod finds {
    use unum_chaos_tests::harness::host::print_line;
    use unum_chaos_tests::scenarios::planted::Planted;

    use super::*;

    /// The number of seeds in which a bug must be found.
    const SEEDS_MAX: u64 = 30;

    /// The arguments of the first run that fails with one of `messages`.
    #[track_caller]
    fn failing_run(scenario: &str, bug: &str, messages: &[&str]) -> String {
        let fails = |arguments: &String| {
            let output = simulate(arguments, Some(bug)).err().unwrap_or_default();
            let cause = output.split_once("\nFAILED ").map_or("", |(_, cause)| cause);
            messages.iter().any(|message| cause.contains(message))
        };
        let found = (1..=SEEDS_MAX).map(|seed| format!("run {scenario} --seconds=15 --seed={seed}")).find(fails);
        let arguments = found.unwrap_or_else(|| panic!("no seed of {scenario} fails with {messages:?}"));
        print_line(&format!("{arguments} fails"));
        arguments
    }

    fn assert_found(bug: &str, scenario: &str, own_messages: &[&str]) {
        let usual_messages = Planted::named(bug).into_iter().flat_map(|planted| planted.by);
        let messages = Vec::from_iter(usual_messages.chain(own_messages).copied());
        passes(&failing_run(scenario, bug, &messages));
    }

    macro_rules! planted {
        ($($bug:ident in $scenario:ident $(by $message:literal)?;)*) => {$(
            #[test]
            #[ignore = "area tier"]
            fn $bug() {
                assert_found(&stringify!($bug).replace('_', "-"), stringify!($scenario), &[$($message)?]);
            }
        )*};
    }

    planted! {
        accept_old_epoch in faults by "are not linearizable";
        ack_before_sync in faults;
        diverge in faults;
        drop_dedup in faults;
        forget_vote in faults;
        half_push in faults;
        ignore_revision in faults;
        lose_last_purged in faults;
        purge_ahead in faults by "the entries in between are missing";
        refuse_legal in faults;
        resurrect in snapshot by "is inconsistent at revision";
        reuse_round in faults;
        skip_barrier in faults;
        skip_run in faults;
        skip_stage in rollouts by "was skipped";
        stamp_relay in faults;
        trust_own_lead in faults;
        wrong_base in faults;
    }
}
