//! Changes that release 0.4.0 verified although they harmed the next start, or that it could not undo.

use super::faults::fault;
use super::fleet::Layout;
use super::steps::Step::*;
use super::steps::run;
use crate::harness::databases::Kind::{Mariadb, Mysql, Postgres, Redis};
use crate::trials::trial::{Trial, case};

const WOULD_NOT_START: &str = "would not start";

/// An account with the privileges that release 0.4.0 granted.
const LESSER_ACCOUNT: &str = "CREATE USER unum; GRANT PROCESS, REPLICATION CLIENT, SYSTEM_VARIABLES_ADMIN ON *.* TO unum; \
    GRANT SELECT ON performance_schema.* TO unum";
const HAS_TLS: &str = "SELECT VALUE FROM performance_schema.tls_channel_status \
    WHERE CHANNEL = 'mysql_main' AND PROPERTY = 'Enabled'";

pub(in crate::trials) const TRIAL: Trial = Trial {
    name: "config-starts",
    about: "configuration changes and their rollbacks across restarts, on Debian's configuration files",
    cases: &[
        fault!(Area mariadb_replicates_each_listed_database on Layout::packaged(Mariadb), [
            Set("replicate_do_db = 'shop,crm'"), EndsQuietly, Restart(0), Holds("my.cnf", "replicate_do_db = shop\n"),
            Holds("my.cnf", "replicate_do_db = crm\n"), Set("replicate_do_db = 'crm'"), EndsQuietly, RollBack,
            Holds("my.cnf", "replicate_do_db = shop\n"),
        ]),
        // MariaDB shows this set in an order that depends on the order in which it was given.
        fault!(Area mariadb_restores_a_set_of_tables on Layout::packaged(Mariadb), [
            Set("replicate_do_table = 'shop.t,crm.t,a.b'"), EndsQuietly,
            Publishes("replicate_do_table", "a.b,crm.t,shop.t"), Set("replicate_do_table = 'crm.t'"), EndsQuietly,
            RollBack, IsQuiet, Restart(0), Wait(3), Publishes("replicate_do_table", "a.b,crm.t,shop.t"),
        ]),
        fault!(Area mariadb_persists_the_collation on Layout::packaged(Mariadb), [
            Set("character_set_server = 'latin1'"), EndsQuietly, Restart(0),
            Answers(0, "SELECT @@GLOBAL.collation_server", "latin1_swedish_ci"), Control("ROLLBACK CHANGE"),
            Answers(0, "SELECT @@GLOBAL.collation_server", "utf8mb4_general_ci"), Wait(2), Restart(0),
            Answers(0, "SELECT @@GLOBAL.collation_server", "utf8mb4_general_ci"),
        ]),
        fault!(Manual mysql_persists_the_collation on Layout::packaged(Mysql), [
            Set("character_set_server = 'latin1'"), EndsQuietly, Restart(0),
            Answers(0, "SELECT @@GLOBAL.collation_server", "latin1_swedish_ci"), Control("ROLLBACK CHANGE"),
            Answers(0, "SELECT COUNT(*) FROM performance_schema.persisted_variables", "0"),
        ]),
        fault!(Manual mariadb_reads_an_empty_filter_as_all on Layout::packaged(Mariadb), [
            Set("log_slow_filter = ''"), Ends("applied"), Says("at its next start, the server sets log_slow_filter"),
        ]),
        fault!(Manual mysql_reads_an_empty_file_name_as_the_default on Layout::packaged(Mysql), [
            Set("innodb_buffer_pool_filename = ''"), Ends("applied"), Says("the next start is untested"), Restart(0),
            Answers(0, "SELECT @@innodb_buffer_pool_filename", "ib_buffer_pool"),
        ]),
        fault!(Manual mariadb_page_size_must_fit_the_data on Layout::packaged(Mariadb), [
            Set("innodb_page_size = 8192"), Ends("rejected"), Says(WOULD_NOT_START), Restart(0),
            Set("innodb_purge_batch_size = 500"), EndsQuietly, Set("back_log = 90"), Ends("needs restart"), IsQuiet,
        ]),
        fault!(Manual mysql_table_names_must_fit_the_data on Layout::packaged(Mysql), [
            Set("lower_case_table_names = 1"), Ends("rejected"), Says(WOULD_NOT_START), Restart(0),
            Set("innodb_read_io_threads = 2"), Ends("needs restart"), IsQuiet,
        ]),
        fault!(Area postgres_values_must_fit_each_other on Layout::packaged(Postgres), [
            Set("max_wal_size = 16"), Ends("rejected"), Says("twice"),
            Set("wal_level = 'minimal'"), Ends("rejected"), Says(WOULD_NOT_START),
            Set("max_connections = 3"), Ends("rejected"), Says(WOULD_NOT_START), Restart(0),
            Set("wal_level = 'minimal', max_wal_senders = 0"), Ends("needs restart"), IsQuiet, Restart(0),
        ]),
        // The host has reserved no such pages.
        fault!(Manual postgres_lacks_huge_pages on Layout::packaged(Postgres), [
            Set("huge_pages = 'on', huge_page_size = '1GB'"), Ends("needs restart"), Says("the next start is untested"),
        ]),
        fault!(Manual postgres_slots_are_beyond_a_test on Layout::packaged(Postgres), [
            Admin("SELECT pg_create_physical_replication_slot('s')"), Set("max_replication_slots = 0"),
            Ends("needs restart"), Says("the next start is untested"),
        ]),
        fault!(Manual postgres_log_needs_its_directory on Layout::packaged(Postgres), [
            Append("data/postgresql.conf", "logging_collector = on"), Restart(0),
            Set("log_filename = 'daily/pg-%d.log'"), Ends("rejected"), Says("could not open log file"), Restart(0),
        ]),
        fault!(Manual redis_checks_a_restart_only_value on Layout::packaged(Redis), [
            Set("`io-threads` = 1000"), Ends("rejected"), Says(WOULD_NOT_START), Restart(0),
            Set("`io-threads` = 2"), Ends("needs restart"), IsQuiet,
        ]),
        // A rollback must restore the server.
        fault!(Manual mysql_keeps_null on Layout::packaged(Mysql), [
            Set("tls_ciphersuites = 'TLS_AES_256_GCM_SHA384'"), Ends("applied"), Says("RELOAD TLS"), RollBack,
            Answers(0, "SELECT @@tls_ciphersuites IS NULL", "1"), Restart(0),
            Answers(0, "SELECT @@tls_ciphersuites IS NULL", "1"),
        ]),
        fault!(Manual mysql_persists_nothing_that_it_cannot_remove on Layout::of(Mysql, 1, 0), [
            Admin(LESSER_ACCOUNT), RunAgentAs("unum"), Set("ssl_cert = 'typo.pem'"), Ends("applied"),
            Says("PERSIST_RO_VARIABLES_ADMIN"), RollBack, Restart(0), Answers(0, HAS_TLS, "Yes"),
        ]),
        fault!(Area postgres_ends_all_transactions on Layout::of(Postgres, 1, 0), [
            Set("transaction_timeout = 1"), Ends("rejected"), Answers(0, "SHOW transaction_timeout", "0"),
            Set("transaction_timeout = '1h'"), EndsQuietly, RollBack,
        ]),
        // Other people's settings.
        fault!(Manual postgres_edit_drops_a_schema on Layout::packaged(Postgres), [
            Append("data/postgresql.conf", "search_path = 'app, legacy, public'"), Admin("SELECT pg_reload_conf()"),
            Publishes("search_path", "app, legacy, public"),
            Append("data/postgresql.conf", "search_path = 'legacy, public'"), Set("work_mem = '8MB'"), Ends("applied"),
            Says("also activated edits of search_path"),
        ]),
        fault!(Manual postgres_folds_unquoted_names on Layout::packaged(Postgres), [
            Set("search_path = 'Sales, \"Other\", public'"), EndsQuietly,
            Answers(0, "SHOW search_path", "sales, \"Other\", public"),
        ]),
        fault!(Manual redis_keeps_its_save_points on Layout::packaged(Redis), [
            Append("redis.conf", "save 900 1\nsave 300 10"), Restart(0), Admin("CONFIG SET save \"900 1\""),
            Set("hz = 20"), EndsQuietly, Holds("redis.conf", "save 300 10\n"),
            Set("save = '60 5 10 500'"), EndsQuietly, Restart(0), Answers(0, "CONFIG GET save", "60 5 10 500"),
        ]),
    ],
};
