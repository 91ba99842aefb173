//! Converts token locations to byte offsets in the source text.

use sqlparser::tokenizer::Location;

/// Converts line and column positions to byte offsets in a single forward pass.
#[derive(Debug)]
pub(super) struct ByteOffsets<'a> {
    letters: std::iter::Peekable<std::str::CharIndices<'a>>,
    at: Location,
    length: usize,
}

impl<'a> ByteOffsets<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { letters: text.char_indices().peekable(), at: Location::new(1, 1), length: text.len() }
    }

    /// Returns the byte offset of `place`, which must not precede the previous call's position.
    pub(super) fn find(&mut self, place: Location) -> usize {
        while (self.at.line, self.at.column) < (place.line, place.column) {
            match self.letters.next() {
                Some((_, '\n')) => self.at = Location::new(self.at.line + 1, 1),
                Some(_) => self.at.column += 1,
                None => break,
            }
        }
        self.letters.peek().map_or(self.length, |(byte, _)| *byte)
    }
}
