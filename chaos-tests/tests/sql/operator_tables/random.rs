//! Random statements, compared with MySQL 8.4 in strict mode with a binary collation.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts, OptsBuilder, Row};
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::print_line;

/// The environment variable with the number of sequences, for a longer run.
const SEQUENCES: &str = "UNUM_WRITE_SEQUENCES";
const SEQUENCES_DEFAULT: u64 = 60;
const STATEMENTS: usize = 50;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Class {
    Number,
    Text,
    Time,
    Truth,
}

#[rustfmt::skip]
const TYPES: [(&str, Class); 13] = [
    ("INT", Class::Number), ("VARCHAR(4)", Class::Text), ("BIGINT UNSIGNED", Class::Number), ("TINYINT", Class::Number),
    ("DATETIME", Class::Time), ("VARBINARY(4)", Class::Text), ("BIGINT", Class::Number), ("BOOLEAN", Class::Truth),
    ("DOUBLE", Class::Number), ("TEXT", Class::Text), ("VARCHAR(30)", Class::Text), ("TIMESTAMP(3)", Class::Time), ("BLOB", Class::Text),
];

/// The first of `TYPES` can be keys.
const KEY_TYPES: usize = 6;

#[rustfmt::skip]
const ORDINARY: [&[&str]; 4] = [
    &["0", "1", "1", "2", "3", "4", "5"],
    &["'a'", "'A'", "'a '", "'b'", "''", "'é'", "'1'"],
    &["'2024-02-29'", "'2024-02-29 12:00:00'", "'2024-02-29 12:00:00.5'", "'2030-12-31T23:59:59.9996'"],
    &["0", "1", "TRUE", "FALSE"],
];

#[rustfmt::skip]
const ODD: &[&str] = &[
    "NULL", "NULL", "DEFAULT", "DEFAULT", "TRUE", "-1", "127", "128", "-129", "2147483648", "9223372036854775807",
    "18446744073709551615", "18446744073709551616", "-9223372036854775808", "1.0", "1.5", "-0.0", "-0e0", "1e2", "1e20",
    "0.1e0", "1e-7", "123456789.125e0", "'7'", "' 7'", "'7 '", "'7x'", "'+3'", "'1.0'", "'1e1'", "'.5'", "'abcde'", "'abcd '",
    "'🦀🦀'", "'a''\\\\'", "x'41'", "x'ff'", "'2024-02-30'", "'1969-12-31'", "'2040-01-01 00:00:00'", "'2024-01-01 x'",
    "'2024-01-01 12:00:00+02:00'", "'0000-00-00'", "20240101", "TIMESTAMP '2024-01-01 00:00:00.25'", "DATE('2024-03-01')",
    "1 / 0", "6 / 2", "1 / 3", "1 + 'x'", "5 % 0", "1 = 1", "CAST('x' AS SIGNED)", "JSON_OBJECT()", "TIME('10:00')",
];

#[derive(Clone)]
struct Column {
    name: String,
    class: Class,
}

/// Writes `t`, and reads `t` and `u`. Both start with the same columns.
struct Generator {
    random: SmallRng,
    columns: Vec<Column>,
    keys: usize,
}

impl Generator {
    fn one_in(&mut self, many: u32) -> bool {
        self.random.random_range(0..many) == 0
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items.choose(&mut self.random).unwrap().clone()
    }

    fn column(&mut self) -> Column {
        self.columns.choose(&mut self.random).unwrap().clone()
    }

    fn some_columns(&mut self, from: usize) -> Vec<Column> {
        let mut columns = self.columns[from..].to_vec();
        columns.shuffle(&mut self.random);
        columns.truncate(self.random.random_range(1..=3));
        columns
    }

    fn ordinary(&mut self, class: Class) -> String {
        self.pick(ORDINARY[class as usize]).to_owned()
    }

    fn value(&mut self, class: Class) -> String {
        if self.one_in(8) { self.pick(ODD).to_owned() } else { self.ordinary(class) }
    }

    fn definition(&mut self, name: &str, types: &[(&str, Class)]) -> (Column, String) {
        let (sql_type, class) = self.pick(types);
        let mut sql = format!("{name} {sql_type}");
        if self.one_in(4) {
            sql += " NOT NULL";
        }
        if self.one_in(2) && !["TEXT", "BLOB"].contains(&sql_type) {
            sql += &format!(" DEFAULT {}", ORDINARY[class as usize][1]);
        }
        (Column { name: name.to_owned(), class }, sql)
    }

    fn create(&mut self) -> [String; 2] {
        self.keys = if self.one_in(3) { 2 } else { 1 };
        let mut definitions = Vec::new();
        for at in 0..self.keys + 3 {
            let (column, sql) =
                self.definition(&format!("c{at}"), if at < self.keys { &TYPES[..KEY_TYPES] } else { &TYPES });
            self.columns.push(column);
            definitions.push(sql);
        }
        let key = ["c0", "c0, c1"][self.keys - 1];
        ["t", "u"].map(|table| format!("CREATE TABLE {table} ({}, PRIMARY KEY ({key}))", definitions.join(", ")))
    }

    /// An expression over the columns. Unum prints every time with six fractional digits, so none becomes text.
    fn expression(&mut self, class: Class) -> String {
        let (column, value) = (self.column(), self.ordinary(class));
        let name = &column.name;
        match (self.random.random_range(0..6), column.class, class) {
            (0, Class::Number, Class::Number) => format!("{name} {} {value}", self.pick(&["+", "-", "*", "/", "DIV"])),
            (0, Class::Text | Class::Number, Class::Text) => format!("CONCAT({name}, {value})"),
            (0, Class::Time, Class::Time) => format!("{name} + INTERVAL 1 DAY"),
            (1, Class::Time, Class::Time) | (1, Class::Text | Class::Number | Class::Truth, _) => name.clone(),
            (2, Class::Number, Class::Number) => format!("COALESCE({name}, {value})"),
            (3, _, Class::Number) => "(SELECT COUNT(*) FROM u)".to_owned(),
            _ => self.value(class),
        }
    }

    fn assignments(&mut self, from: usize, incoming: Option<&dyn Fn(&str) -> String>) -> String {
        let mut columns = self.columns[from..].to_vec();
        columns.truncate(2);
        let assign = |Column { name, class }: Column| match incoming {
            Some(incoming) if self.one_in(2) => format!("{name} = {}", incoming(&name)),
            Some(incoming) if class == Class::Number && self.one_in(2) => {
                format!("{name} = t.{name} + {}", incoming(&name))
            }
            Some(_) => format!("{name} = {}", self.value(class)),
            None => format!("{name} = {}", self.expression(class)),
        };
        Vec::from_iter(columns.into_iter().map(assign)).join(", ")
    }

    fn selection(&mut self) -> String {
        let Column { name, class } = self.column();
        let is_mistyped = class == Class::Number && self.one_in(8);
        let value = if is_mistyped { self.pick(&["'1'", "'1x'", "'x'"]).to_owned() } else { self.ordinary(class) };
        let mut sql = match self.random.random_range(0..9) {
            0 => String::new(),
            6.. => {
                let [first, second] = [0, 1].map(|at| self.ordinary(self.columns[at].class));
                let operator = self.pick(&["AND", "AND", "AND", "OR", "XOR", "AND NOT"]);
                let prefix = self.pick(&["", "", "t.", "NOT ", "1 BETWEEN 0 AND "]);
                format!(" WHERE {prefix}c0 = {first} {operator} c1 = {second}")
            }
            1 => format!(" WHERE {name} IS NULL OR {name} <> {value}"),
            2 => " WHERE c0 IN (SELECT c0 FROM u)".to_owned(),
            3 => " WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.c0 = t.c0)".to_owned(),
            _ => format!(" WHERE {name} {} {value}", self.pick(&["=", "<", ">="])),
        };
        // Without an order, MySQL's plan decides which rows come first.
        if self.one_in(3) {
            sql += &format!(" ORDER BY {name} {}, c0 DESC, c1", self.pick(&["ASC", "DESC"]));
            if self.one_in(2) {
                sql += &format!(" LIMIT {}", self.random.random_range(0..3));
            }
        }
        sql
    }

    fn values(&mut self) -> String {
        let mut columns = self.columns.clone();
        if self.one_in(2) {
            columns.truncate(self.keys);
            columns.extend(self.some_columns(self.keys));
        }
        let names = Vec::from_iter(columns.iter().map(|column| column.name.as_str())).join(", ");
        let rows = self.random.random_range(1..=3);
        let row = |_| format!("({})", Vec::from_iter(columns.iter().map(|column| self.value(column.class))).join(", "));
        format!("({names}) VALUES {}", Vec::from_iter((0..rows).map(row)).join(", "))
    }

    fn statement(&mut self, number: usize) -> String {
        let from = self.random.random_range(self.keys..self.columns.len());
        match self.random.random_range(0..40) {
            0..5 => format!("INSERT INTO t {}", self.values()),
            5..8 => format!("INSERT IGNORE INTO t {}", self.values()),
            8..13 => format!("REPLACE INTO {} {}", self.pick(&["t", "t", "u"]), self.values()),
            13..17 => {
                let update = self.assignments(from, Some(&|name| format!("VALUES({name})")));
                format!("INSERT INTO t {} ON DUPLICATE KEY UPDATE {update}", self.values())
            }
            17..20 => {
                let update = self.assignments(from, Some(&|name| format!("new.{name}")));
                format!("INSERT INTO t {} AS new ON DUPLICATE KEY UPDATE {update}", self.values())
            }
            20..23 => {
                let verb = self.pick(&["INSERT", "INSERT IGNORE", "REPLACE"]);
                format!("{verb} INTO t (c0, c1, c2) SELECT c0, c1, c2 FROM {} ORDER BY c0, c1", self.pick(&["t", "u"]))
            }
            23..32 => format!("UPDATE t SET {}{}", self.assignments(from, None), self.selection()),
            32..35 => format!("UPDATE t SET {}{}", self.assignments(0, None), self.selection()),
            35..38 => format!("DELETE FROM t{}", self.selection()),
            38 => format!("ALTER TABLE t ADD COLUMN {}", self.definition(&format!("added{}", number % 2), &TYPES).1),
            _ => format!("ALTER TABLE t DROP COLUMN added{}", number % 2),
        }
    }
}

/// The affected rows, or the error's number and message.
async fn execute(connection: &mut Conn, sql: &str) -> Result<Result<u64, (u16, String)>> {
    match connection.query_drop(sql).await {
        Ok(()) => Ok(Ok(connection.affected_rows())),
        Err(Error::Server(error)) => Ok(Err((error.code, error.message))),
        Err(other) => bail!("{sql}: {other}"),
    }
}

async fn contents(connection: &mut Conn) -> Result<Vec<Vec<Option<String>>>> {
    let cell = |row: &Row, at: usize| {
        let text = row.get::<Option<Vec<u8>>, _>(at).unwrap()?.escape_ascii().to_string();
        let is_time = format!("{:?}", row.columns_ref()[at].column_type()).contains("TIME");
        Some(if is_time && text.contains('.') {
            text.trim_end_matches('0').trim_end_matches('.').to_owned()
        } else {
            text
        })
    };
    let mut rows: Vec<Row> = connection.query("SELECT * FROM t ORDER BY c0, c1").await?;
    rows.extend(connection.query::<Row, _>("SELECT * FROM u ORDER BY c0, c1").await?);
    Ok(rows.iter().map(|row| (0..row.len()).map(|at| cell(row, at)).collect()).collect())
}

/// How the statements ended.
#[derive(Debug, Default)]
struct Tally {
    changed_rows: usize,
    changed_none: usize,
    refused_by_both: usize,
    /// By Unum's error number.
    refused_by_unum: BTreeMap<u16, usize>,
}

async fn compare(unum: &mut Conn, mysql: &mut Conn, sql: &str, tally: &mut Tally) -> Result<()> {
    let own = execute(unum, sql).await?;
    match &own {
        Ok(rows) => {
            let expected = execute(mysql, sql).await?;
            // MySQL counts the rows that ALTER TABLE copies.
            ensure!(
                own == expected || (sql.starts_with("ALTER") && expected.is_ok()),
                "Unum: {own:?}; MySQL: {expected:?}"
            );
            *(if *rows > 0 { &mut tally.changed_rows } else { &mut tally.changed_none }) += 1;
        }
        Err((1815, _)) => bail!("{own:?}"),
        Err(_) if sql.starts_with("ALTER") => {}
        Err((number, _)) => {
            mysql.query_drop("BEGIN").await?;
            match execute(mysql, sql).await? {
                Ok(_) => {
                    print_line(&format!("only Unum refuses {sql}: {own:?}"));
                    *tally.refused_by_unum.entry(*number).or_default() += 1;
                }
                Err(_) => tally.refused_by_both += 1,
            }
            mysql.query_drop("ROLLBACK").await?;
        }
    }
    let (actual, expected) = (contents(unum).await?, contents(mysql).await?);
    ensure!(actual == expected, "{own:?}\n  Unum:  {actual:?}\n  MySQL: {expected:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn random_writes_leave_the_rows_and_counts_of_mysql_or_are_refused() -> Result<()> {
    let Some(server) = Database::start_current(Kind::Mysql, &[]).await? else { return Ok(()) };
    server.query("CREATE DATABASE unum COLLATE utf8mb4_0900_bin")?;
    let cluster = Cluster::start(1).await?;
    let urls = [
        format!("mysql://ann@{}/unum", cluster.member(1).mysql_addr),
        format!("mysql://root@127.0.0.1:{}/unum", server.port),
    ];

    let (mut tally, mut differences) = (Tally::default(), Vec::new());
    for seed in 0..std::env::var(SEQUENCES).map_or(Ok(SEQUENCES_DEFAULT), |count| count.parse())? {
        let connect = async |url: &str| {
            let zone = format!("SET time_zone = '{}'", ["+00:00", "+05:30", "-08:00"][seed as usize % 3]);
            let setup = vec!["SET NAMES utf8mb4 COLLATE utf8mb4_0900_bin".to_owned(), zone];
            let options = OptsBuilder::from_opts(Opts::from_url(url)?).client_found_rows(seed % 2 == 1);
            anyhow::Ok(Conn::new(options.prefer_socket(false).setup(setup)).await?)
        };
        let (mut unum, mut mysql) = (connect(&urls[0]).await?, connect(&urls[1]).await?);
        let mut generator = Generator { random: SmallRng::seed_from_u64(seed), columns: Vec::new(), keys: 0 };
        let tables = generator.create();
        for sql in ["DROP TABLE IF EXISTS t", "DROP TABLE IF EXISTS u", &tables[0], &tables[1]] {
            unum.query_drop(sql).await?;
            mysql.query_drop(sql).await?;
        }

        for number in 0..STATEMENTS {
            let sql = generator.statement(number);
            if let Err(difference) = compare(&mut unum, &mut mysql, &sql, &mut tally).await {
                differences.push(format!("seed {seed}: {}\n  {sql}\n  {difference}", tables[0]));
                break;
            }
        }
    }
    print_line(&format!("{tally:?}"));
    ensure!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
    let refused: usize = tally.refused_by_unum.values().sum();
    ensure!(tally.changed_rows > 3 * refused, "too few statements were compared: {tally:?}");
    Ok(())
}
