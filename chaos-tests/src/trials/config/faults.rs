//! Changes that release 0.3.0 spread, missed or failed to undo.

use super::fleet::Layout;
use super::steps::Step::*;
use super::steps::run;
use crate::harness::databases::Kind::{Mysql, Postgres, Redis};
use crate::trials::trial::{Trial, case};

/// Defines a case from its tier, its name, its servers and its steps.
macro_rules! fault {
    ($tier:ident $name:ident on $layout:expr, $steps:expr) => {{
        async fn $name(_: u64) -> anyhow::Result<()> {
            run($layout, &$steps).await
        }
        case!($tier 400 $name)
    }};
}
pub(super) use fault;

const EVICTS: &str = "CONFIG SET maxmemory-policy allkeys-lru";
const READ_ONLY: &str = "default_transaction_read_only = 'on'";

pub(in crate::trials) const TRIAL: Trial = Trial {
    name: "config-faults",
    about: "harmful configuration changes and their rollbacks, on real servers",
    cases: &[
        // Standbys must not use up the small stages.
        fault!(Manual redis_memory_limit_in_bytes on Layout::of(Redis, 3, 3), [
            Admin(EVICTS), Admin("CONFIG REWRITE"), RollOut("maxmemory = 2048 FORCE"), StopsAfter(1), Says("evicted keys"),
        ]),
        fault!(Manual postgres_missing_synchronous_standby on Layout::of(Postgres, 3, 3), [
            RollOut("synchronous_standby_names = 'nobody'"), StopsAfter(1),
        ]),
        // The guard must keep its evidence.
        fault!(Area redis_evicts_once on Layout::of(Redis, 3, 0), [
            Admin(EVICTS), Admin("CONFIG REWRITE"), RollOut("maxmemory = '8mb' FORCE"), StopsAfter(1), Says("evicted keys"),
        ]),
        fault!(Manual mysql_fails_after_the_pools_reconnect on Layout::of(Mysql, 2, 0), [
            RollOut("max_join_size = 10"), Answers(1, "SELECT @@GLOBAL.max_join_size", "10"), ReconnectPools,
            StopsAfter(2),
        ]),
        fault!(Manual postgres_slows_all_shards on Layout { is_sharded: true, ..Layout::of(Postgres, 3, 0) }, [
            RollOut("commit_delay = 100000, commit_siblings = 0"), StopsAfter(1),
        ]),
        // The server must still accept logins, and be able to start.
        fault!(Manual mysql_requires_tls on Layout::of(Mysql, 2, 0), [
            RollOut("require_secure_transport = 'ON'"), StopsAfter(1), Says("was rejected"),
        ]),
        fault!(Area postgres_tls_without_a_certificate on Layout::of(Postgres, 2, 0), [
            RollOut("ssl = 'on'"), StopsAfter(1), Says("was rejected"), Restart(0),
        ]),
        fault!(Manual postgres_lower_limit_with_a_standby on Layout::of(Postgres, 1, 1), [
            RollOut("max_connections = 50"), Reaches("untested at stage 1: db/p1"), Restart(0),
            Reaches("untested at stage 2: db/s1"),
            Answers(0, "SELECT state FROM pg_stat_replication WHERE replay_lsn = sent_lsn", "streaming"), Restart(1),
            Reaches("completed"), Answers(1, "SHOW max_connections", "50"),
        ]),
        // A change or rollback must not give up.
        fault!(Manual postgres_canary_is_down_during_the_rollback on Layout::of(Postgres, 2, 0), [
            RollOut(READ_ONLY), Reaches("baking"), Stop(0), Reaches("rolling back"), Wait(15), Start(0), StopsAfter(1),
        ]),
        fault!(Manual postgres_is_down_during_a_change on Layout::of(Postgres, 1, 0), [
            Stop(0), Set("work_mem = '8MB'"), Wait(15), Start(0), Ends("applied"), Answers(0, "SHOW work_mem", "8MB"),
        ]),
        fault!(Manual postgres_waiting_primary_is_lost on Layout::of(Postgres, 2, 0), [
            RollOut("work_mem = '8MB'"), Stop(1), Reaches("paused at stage 2: db/p2"), Alerts,
            Answers(0, "SHOW work_mem", "8MB"), Start(1), Reaches("completed"), Answers(1, "SHOW work_mem", "8MB"),
        ]),
        fault!(Manual redis_refuses_connections on Layout::of(Redis, 2, 0), [
            RollOut("maxclients = 2"), StopsAfter(1), Says("was rejected"),
        ]),
        fault!(Manual postgres_cannot_be_read_back on Layout::of(Postgres, 2, 0), [
            RollOut("work_mem = 64, temp_file_limit = 10"), StopsAfter(1), Says("was rejected"),
        ]),
        fault!(Manual postgres_canary_loses_unum on Layout::of(Postgres, 2, 0), [
            RollOut(READ_ONLY), Reaches("baking"), KillUnum, Answers(0, "SHOW default_transaction_read_only", "off"),
            StartUnum, StopsAfter(1),
        ]),
        // A rollback must restore the earlier state. `crashes` has the rollback of a change that was never reported.
        fault!(Manual mysql_side_effect on Layout::of(Mysql, 2, 0), [RollOut("super_read_only = 'ON'"), StopsAfter(1)]),
        fault!(Manual postgres_value_set_outside_unum on Layout::of(Postgres, 1, 0), [
            Set("work_mem = '8MB'"), Ends("applied"), Admin("ALTER SYSTEM SET work_mem = '64MB'"),
            Admin("SELECT pg_reload_conf()"), Publishes("work_mem", "64MB"), Set("work_mem = '128MB'"), Ends("applied"),
            RollBack, Answers(0, "SHOW work_mem", "64MB"),
        ]),
        fault!(Manual mysql_temporary_value on Layout::of(Mysql, 1, 0), [
            Admin("SET PERSIST sync_binlog = 1; SET GLOBAL sync_binlog = 0"), Set("sync_binlog = 100"), Ends("applied"),
            RollBack, Restart(0), Answers(0, "SELECT @@sync_binlog", "1"),
        ]),
        fault!(Manual postgres_value_waits_for_a_restart on Layout::of(Postgres, 1, 0), [
            Admin("ALTER SYSTEM SET max_connections = 300"), Admin("SELECT pg_reload_conf()"),
            Set("max_connections = 500"), Ends("needs restart"), RollBack, Restart(0),
            Answers(0, "SHOW max_connections", "300"),
        ]),
        fault!(Manual redis_enforced_value on Layout::of(Redis, 1, 0), [
            Set("hz = 20 ENFORCE"), Ends("applied"), Set("hz = 30"), Ends("applied"), RollBack,
            Admin("CONFIG SET hz 99"), Answers(0, "CONFIG GET hz", "20"),
        ]),
        fault!(Manual postgres_edit_that_nobody_reloaded on Layout::of(Postgres, 2, 0), [
            Append("data/postgresql.conf", READ_ONLY), RollOut("work_mem = '8MB'"), StopsAfter(0), Says("was rejected"),
        ]),
        fault!(Manual redis_temporary_value on Layout::of(Redis, 1, 0), [
            Append("redis.conf", "appendonly yes"), Set("hz = 20"), Ends("applied"), Says("will be lost"), Restart(0),
            Answers(0, "CONFIG GET appendonly", "yes"),
        ]),
        // `applied` must survive a restart, or say that it does not.
        fault!(Manual mysql_running_value_is_persisted on Layout::of(Mysql, 1, 0), [
            Admin("SET GLOBAL max_connections = 500"), Publishes("max_connections", "500"),
            Set("max_connections = 500"), Ends("applied"), Restart(0), Answers(0, "SELECT @@max_connections", "500"),
        ]),
        fault!(Manual redis_included_file_wins on Layout::of(Redis, 1, 0), [
            Append("more.conf", "maxmemory-policy allkeys-lru"), Append("redis.conf", "include {dir}/more.conf"),
            Restart(0), Publishes("maxmemory-policy", "allkeys-lru"), Set("`maxmemory-policy` = 'noeviction'"),
            Ends("applied"), Says("will be lost"),
        ]),
        // Restores, new nodes and concurrent rollouts.
        fault!(Manual redis_keeps_its_value_after_a_restore on Layout::of(Redis, 1, 0), [
            Set("hz = 20 ENFORCE"), Ends("applied"), BackUp, Set("hz = 50 ENFORCE"), Ends("applied"), Restore,
            Publishes("hz", "50"), Wait(3), Answers(0, "CONFIG GET hz", "50"), Control("RESUME CHANGE"),
            Answers(0, "CONFIG GET hz", "20"),
        ]),
        fault!(Manual postgres_standby_joins on Layout::of(Postgres, 2, 0), [
            RollOut("work_mem = '8MB'"), Reaches("baking"), Control("PAUSE CHANGE"), AddStandby, Wait(5),
            Control("RESUME CHANGE"), Reaches("completed"), Says("left out db/s1"),
        ]),
        fault!(Manual postgres_fourth_rollout_fails on Layout::of(Postgres, 2, 0), [
            Set("work_mem = '8MB' ROLLOUT 1, 100% BAKE 1h"), Reaches("baking"),
            Set("geqo_threshold = 13 ROLLOUT 1, 100% BAKE 1h"), Reaches("baking"),
            Set("join_collapse_limit = 9 ROLLOUT 1, 100% BAKE 1h"), Reaches("baking"),
            OverloadUnum, RollOut(READ_ONLY), StopsAfter(1),
        ]),
    ],
};
