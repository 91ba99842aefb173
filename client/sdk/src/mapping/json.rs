//! Nested values as JSON text, in bounded memory and stack.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::ser::Formatter;

use super::too_large;

/// The depth that SQL's JSON functions accept. It also ends a value that contains itself.
const DEPTH_MAX: usize = 100;

pub(super) fn text<T: Serialize + ?Sized>(value: &T, bytes_max: usize) -> Result<String, String> {
    let mut output = Output { bytes: Vec::new(), bytes_max };
    let mut serializer = serde_json::Serializer::with_formatter(&mut output, Nesting { depth: 0 });
    value.serialize(&mut serializer).map_err(|error| error.to_string())?;
    String::from_utf8(output.bytes).map_err(|error| error.to_string())
}

struct Output {
    bytes: Vec<u8>,
    bytes_max: usize,
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > self.bytes_max {
            return Err(io::Error::other(too_large(self.bytes_max)));
        }
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Compact JSON, with a limit on its depth.
struct Nesting {
    depth: usize,
}

impl Nesting {
    fn open<W: Write + ?Sized>(&mut self, writer: &mut W, bracket: &[u8]) -> io::Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(io::Error::other(format!("the value is nested more than {DEPTH_MAX} levels deep")));
        }
        writer.write_all(bracket)
    }

    fn close<W: Write + ?Sized>(&mut self, writer: &mut W, bracket: &[u8]) -> io::Result<()> {
        self.depth -= 1;
        writer.write_all(bracket)
    }
}

impl Formatter for Nesting {
    fn begin_array<W: Write + ?Sized>(&mut self, writer: &mut W) -> io::Result<()> {
        self.open(writer, b"[")
    }

    fn end_array<W: Write + ?Sized>(&mut self, writer: &mut W) -> io::Result<()> {
        self.close(writer, b"]")
    }

    fn begin_object<W: Write + ?Sized>(&mut self, writer: &mut W) -> io::Result<()> {
        self.open(writer, b"{")
    }

    fn end_object<W: Write + ?Sized>(&mut self, writer: &mut W) -> io::Result<()> {
        self.close(writer, b"}")
    }
}
