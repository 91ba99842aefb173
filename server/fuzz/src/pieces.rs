//! Framing of several items in one fuzz input. Each has a two-byte little-endian length prefix.

/// Maximum pieces per input. Fuzzers tend toward long inputs, which add little coverage.
const PIECES_MAX: usize = 64;

/// Splits an input into length-prefixed pieces. The last may be truncated.
pub fn pieces(mut input: &[u8]) -> impl Iterator<Item = &[u8]> {
    let next = move || {
        let (length, rest) = input.split_first_chunk()?;
        let (piece, rest) = rest.split_at(rest.len().min(u16::from_le_bytes(*length).into()));
        input = rest;
        Some(piece)
    };
    std::iter::from_fn(next).take(PIECES_MAX)
}

/// Joins pieces into one input. Each must be smaller than 64 KiB.
pub fn joined<P: AsRef<[u8]>>(pieces: impl IntoIterator<Item = P>) -> Vec<u8> {
    let mut input = Vec::new();
    for piece in pieces {
        let piece = piece.as_ref();
        input.extend(u16::try_from(piece.len()).expect("a small piece").to_le_bytes());
        input.extend(piece);
    }
    input
}
