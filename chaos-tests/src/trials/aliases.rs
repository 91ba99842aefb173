//! Released case names, which `unum-trial run --case` still accepts.

/// Pairs of a released name and the current one.
const ALIASES: &[(&str, &str)] = &[
    ("a_sync_that_fails_ends_the_process_and_loses_nothing", "replica_exits_on_sync_failure_without_data_loss"),
    ("a_leader_whose_disk_is_slow_for_long_lets_another_one_lead", "leader_with_a_slow_disk_is_replaced"),
    (
        "a_disk_that_gets_full_refuses_pushes_and_answers_reads_until_there_is_room",
        "full_disk_rejects_pushes_but_serves_reads",
    ),
    (
        "a_disk_without_a_reserve_ends_the_process_and_it_starts_again_with_all_that_was_acknowledged",
        "replica_recovers_from_a_full_disk_without_a_reserve",
    ),
    ("what_was_removed_gives_back_disk_and_memory", "removing_data_reclaims_disk_and_memory"),
    ("a_planned_stop_hands_the_lead_over_and_no_request_fails", "graceful_stop_transfers_leadership_without_errors"),
    ("the_lead_moves_while_all_replicas_are_pushed_to_and_no_push_waits", "leadership_transfers_do_not_stall_pushes"),
    (
        "certificates_change_hands_while_leaders_die_and_no_push_fails",
        "certificate_rotation_during_failover_fails_no_push",
    ),
    ("certificates_change_hands_forty_times", "certificate_rotation_survives_40_failovers"),
    ("hostile_queries_do_not_cost_the_group_its_leader", "expensive_queries_cause_no_election"),
    ("without_a_bug_none_is_found", "control_run_passes_without_a_bug"),
    ("a_run_that_is_killed_leaves_nothing", "sigkill_leaves_no_processes"),
    ("a_run_that_is_terminated_leaves_nothing", "sigterm_leaves_no_processes"),
];

/// Resolves an alias. Any other name is returned unchanged.
pub fn current_case_name(name: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, current)| *current)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::ALL;

    #[test]
    fn every_alias_resolves_to_a_case() {
        for (alias, _) in ALIASES {
            let name = current_case_name(alias);
            assert!(ALL.iter().flat_map(|trial| trial.cases).any(|case| case.name == name), "{alias}");
        }
    }
}
