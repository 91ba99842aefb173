//! `information_schema.statement_help`: the syntax of each statement and history function, for the shell's `\h`.

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::typed_rows;

use crate::history::signatures;
use crate::statement::heads::{self, Topic};
use crate::tables::read_context::{Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(topic: &Topic) {}
    "name": Text, "Leading keywords of the statement" => topic.name;
    "spellings": Text, "Leading keywords of all its forms, separated by commas" => topic.spellings.join(",");
    "syntax": Text, "Syntax, with optional parts in brackets" => &topic.syntax;
    "description": Text, "What the statement does" => &topic.description;
    "example": Text, "Example, or NULL" => topic.example.map(str::to_owned);
}

pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "statement_help",
    comment: "Syntax of the supported statements and history functions",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |_| heads::topics().chain(signatures::topics()).map(|topic| row(&topic)).collect(),
};
