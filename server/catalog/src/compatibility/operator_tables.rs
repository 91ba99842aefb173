//! A recorded workload that defines, writes and grants an operator table, among pushes under its name.

use unum_proto::model::{FeatureLevel, PackedRows, Row, Value};
use unum_proto::stored::change::Kind;
use unum_proto::stored::define_table::Kind as Define;
use unum_proto::stored::{ColumnType, DefineTable, DropOperatorTable, OperatorColumn, OperatorTable, WriteRows};

use super::access::{create, grant};
use super::recorder::{Recorder, Workload, table};
use crate::access::{self, Privilege};
use crate::tables::operator::{encode_default, encode_rows};

pub(super) const WORKLOADS: &[Workload] = &[lifetime];

fn column(name: &str, of: ColumnType) -> OperatorColumn {
    OperatorColumn { name: name.into(), column_type: of.into(), ..OperatorColumn::default() }
}

fn define(log: &mut Recorder, kind: Define) {
    log.statement(Kind::DefineTable(DefineTable { table: "t".into(), kind: Some(kind) }));
}

fn write(log: &Recorder, removed: &[u32], added: &[Row]) -> Kind {
    Kind::WriteRows(WriteRows {
        table: "t".into(),
        base: log.state.operator_tables_hash(),
        removed: removed.to_vec(),
        added: encode_rows(&PackedRows::trimmed(added)),
        affected_rows: added.len() as u64,
        matched_rows: removed.len() as u64,
    })
}

fn lifetime(log: &mut Recorder) {
    log.restart_at(FeatureLevel::V6);
    let columns =
        vec![OperatorColumn { is_not_null: true, ..column("id", ColumnType::Text) }, column("n", ColumnType::Int)];
    let definition = OperatorTable { columns, key: vec!["id".into()], comment: "c".into() };
    define(log, Define::Create(definition.clone()));
    define(log, Define::Create(definition));
    log.change(create(access::Kind::User, "ann"));
    log.change(grant(&[Privilege::Write("t".parse().unwrap())], "", "ann"));
    log.push("a", table("t", &["id"], Vec::new()));

    let row = |id: &str, n: i64| vec![id.into(), n.into()];
    let outdated = write(log, &[], &[row("z", 0)]);
    let repeated = log.stored(write(log, &[], &[row("b", 1), row("d", 2)]));
    log.apply(repeated.clone());
    log.apply(repeated);
    log.statement(outdated);
    for (removed, added) in [
        (&[1][..], vec![row("a", 3), row("c", 4), row("d", 5)]),
        (&[], Vec::new()),
        (&[], vec![row("b", 0)]),
        (&[9], Vec::new()),
        (&[], vec![vec![Value::Null]]),
        (&[0, 2], Vec::new()),
    ] {
        log.statement(write(log, removed, &added));
    }

    let default_value = encode_default(&true.into());
    define(log, Define::AddColumn(OperatorColumn { default_value, ..column("flag", ColumnType::Boolean) }));
    define(log, Define::DropColumn("n".into()));
    define(log, Define::DropColumn("id".into()));
    log.restore();
    define(log, Define::Drop(DropOperatorTable {}));
    log.push("a", table("t", &["id"], Vec::new()));
}
