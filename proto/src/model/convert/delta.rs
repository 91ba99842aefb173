//! Conversion and compression of deltas.

use std::cell::RefCell;

use bytes::Bytes;
use miniz_oxide::deflate::core::{
    CompressorOxide, TDEFLFlush, TDEFLStatus, compress_to_output, create_comp_flags_from_zip_params,
};
use prost::Message;

use super::recent_columns::column_name;
use crate::model::limits::PUSH_BYTES_MAX;
use crate::model::{Invalid, TableDelta};
use crate::wire;

/// The minimum size at which a push's deltas are compressed. Below it, compression costs more than it saves.
const COMPRESS_FROM_BYTES: usize = 1024;

const DEFLATE_LEVEL: i32 = 1;

thread_local! {
    /// A per-thread compressor. It is reused because allocating its 300 kB costs more than compressing a typical push.
    static COMPRESSOR: RefCell<Box<CompressorOxide>> =
        RefCell::new(Box::new(CompressorOxide::new(create_comp_flags_from_zip_params(DEFLATE_LEVEL, 0, 0))));
}

fn deflate(plain: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    let (status, _) = COMPRESSOR.with_borrow_mut(|compressor| {
        compressor.reset();
        compress_to_output(compressor, plain, TDEFLFlush::Finish, |bytes| {
            compressed.extend_from_slice(bytes);
            true
        })
    });
    assert_eq!(status, TDEFLStatus::Done, "compression in memory does not fail");
    compressed
}

impl From<&TableDelta> for wire::TableDelta {
    fn from(delta: &TableDelta) -> Self {
        let columns = delta.columns.iter();
        Self {
            table: delta.table.as_str().to_owned(),
            base_revision: delta.base_revision,
            base_rows: delta.base_rows,
            collected_at_us: delta.collected_at_us,
            operations: delta.operations.clone(),
            columns: columns
                .map(|(name, values)| wire::ColumnDelta { name: name.as_str().to_owned(), values: values.clone() })
                .collect(),
        }
    }
}

impl TryFrom<wire::TableDelta> for TableDelta {
    type Error = Invalid;

    fn try_from(wire: wire::TableDelta) -> Result<Self, Invalid> {
        let wire::TableDelta { table, base_revision, base_rows, collected_at_us, operations, columns } = wire;
        let columns = columns.into_iter().map(|column| Ok((column_name(column.name.as_bytes())?, column.values)));
        let columns = columns.collect::<Result<_, Invalid>>()?;
        Ok(Self { table: table.parse()?, base_revision, base_rows, collected_at_us, operations, columns })
    }
}

impl wire::Push {
    /// Moves the deltas to `compressed_deltas` if they are large enough to gain from it.
    pub fn compress_deltas(&mut self) {
        if self.deltas.iter().map(Message::encoded_len).sum::<usize>() >= COMPRESS_FROM_BYTES {
            let plain = wire::TableDeltas { deltas: std::mem::take(&mut self.deltas) }.encode_to_vec();
            self.compressed_deltas = deflate(&plain);
        }
    }

    /// Moves `compressed_deltas` to `deltas`.
    pub(in crate::model) fn decompress_deltas(&mut self) -> Result<(), Invalid> {
        if self.compressed_deltas.is_empty() {
            return Ok(());
        }
        let invalid = |why: &dyn std::fmt::Display| {
            let remedy =
                format!("send a raw DEFLATE stream of a TableDeltas message of at most {PUSH_BYTES_MAX} bytes");
            Invalid::new(format!("cannot read compressed_deltas: {why}"), remedy)
        };
        let compressed = std::mem::take(&mut self.compressed_deltas);
        let plain = miniz_oxide::inflate::decompress_to_vec_with_limit(&compressed, PUSH_BYTES_MAX);
        let plain = plain.map_err(|error| invalid(&error))?;
        self.deltas.extend(wire::TableDeltas::decode(Bytes::from(plain)).map_err(|error| invalid(&error))?.deltas);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_compressor_matches_a_new_one() {
        for count in [100_000_u32, 300, 5_000] {
            let plain: Vec<u8> = (0..count).flat_map(u32::to_le_bytes).collect();
            assert!(deflate(&plain) == miniz_oxide::deflate::compress_to_vec(&plain, 1), "{count} numbers");
        }
    }
}
