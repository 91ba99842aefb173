//! A MySQL benchmark client, which checks every value of a result in its receive buffer.
//!
//! `mysql_async` would allocate each row and each string, which the gRPC and HTTP clients do not.

use bytes::{Buf, BufMut, BytesMut};
use mysql_async::consts::{CapabilityFlags, ColumnType, Command};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use unum_sdk::{Consistency, Error};

/// The length and the sequence number that precede a packet's payload.
const HEADER_BYTES: usize = 4;

/// A payload of this size continues in the next packet. No row of a workload is that large.
const PAYLOAD_BYTES_MAX: usize = 0xff_ffff;

/// The free space that the receive buffer has for each read.
const READ_BYTES_MIN: usize = 256 * 1024;

/// The first bytes of the packets that end a result and that report an error.
const END: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The collations `utf8mb4_general_ci` and `binary`.
const UTF8: u8 = 45;
const BINARY: u16 = 63;

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Refused(error.to_string())
}

fn malformed(what: &str) -> Error {
    Error::Protocol(format!("the MySQL server sent a malformed {what}"))
}

/// One connection, which logs in without a password.
#[derive(Debug)]
pub(crate) struct QueryClient {
    stream: TcpStream,
    received: BytesMut,
    /// The size of the packet at the start of `received` that was last returned.
    returned_bytes: usize,
    /// The ID of the prepared statement.
    statement: Option<u32>,
}

impl QueryClient {
    pub(super) async fn connect((host, port): (&str, u16), consistency: Consistency) -> Result<Self, Error> {
        let refused = |why: &dyn std::fmt::Display| {
            Error::Refused(format!("cannot connect to {host}:{port} over the MySQL protocol: {why}"))
        };
        let stream = TcpStream::connect((host, port)).await.map_err(|why| refused(&why))?;
        stream.set_nodelay(true).map_err(|why| refused(&why))?;
        let mut client = Self { stream, received: BytesMut::new(), returned_bytes: 0, statement: None };
        client.log_in(consistency).await.map_err(|why| refused(&why))?;
        Ok(client)
    }

    async fn log_in(&mut self, consistency: Consistency) -> Result<(), Error> {
        let capabilities = CapabilityFlags::CLIENT_PROTOCOL_41
            | CapabilityFlags::CLIENT_SECURE_CONNECTION
            | CapabilityFlags::CLIENT_DEPRECATE_EOF;
        let mut response: Vec<u8> = Vec::new();
        response.put_u32_le(capabilities.bits());
        response.put_u32_le(PAYLOAD_BYTES_MAX as u32);
        response.put_u8(UTF8);
        // Reserved bytes, the user name and the length of the password.
        response.put_bytes(0, 23);
        response.put_slice(b"bench\0\0");
        self.receive().await?;
        self.send(1, &response).await?;
        self.receive().await?;
        self.command(Command::COM_QUERY, format!("SET consistency = '{consistency}'").as_bytes()).await?;
        self.receive().await.map(drop)
    }

    /// Runs `sql`, checks the whole result and returns the row count. The statement is prepared only once, so `sql` must
    /// not change between calls.
    pub(super) async fn ask(&mut self, sql: &str, value: Option<&str>) -> Result<usize, Error> {
        let statement = match self.statement {
            Some(statement) => statement,
            None => self.prepare(sql).await?,
        };
        self.command(Command::COM_STMT_EXECUTE, &execution(statement, value)).await?;
        let mut head = self.receive().await?;
        let columns = take_length(&mut head).filter(|columns| *columns > 0).ok_or_else(|| malformed("result"))?;
        let mut layouts = Vec::new();
        for _ in 0..columns {
            layouts.push(Layout::of(self.receive().await?).ok_or_else(|| malformed("column"))?);
        }
        let mut rows = 0;
        loop {
            match self.receive().await? {
                [END, ..] => return Ok(rows),
                row => check_row(row, &layouts).ok_or_else(|| malformed("row"))?,
            }
            rows += 1;
        }
    }

    async fn prepare(&mut self, sql: &str) -> Result<u32, Error> {
        self.command(Command::COM_STMT_PREPARE, sql.as_bytes()).await?;
        // The first byte is the status.
        let mut reply = self.receive().await?.get(1..9).ok_or_else(|| malformed("statement"))?;
        let (statement, columns, parameters) = (reply.get_u32_le(), reply.get_u16_le(), reply.get_u16_le());
        for _ in 0..u32::from(columns) + u32::from(parameters) {
            self.receive().await?;
        }
        self.statement = Some(statement);
        Ok(statement)
    }

    async fn command(&mut self, command: Command, arguments: &[u8]) -> Result<(), Error> {
        self.send(0, &[[command as u8].as_slice(), arguments].concat()).await
    }

    async fn send(&mut self, sequence: u8, payload: &[u8]) -> Result<(), Error> {
        let mut packet: Vec<u8> = Vec::with_capacity(HEADER_BYTES + payload.len());
        packet.put_uint_le(payload.len() as u64, 3);
        packet.put_u8(sequence);
        packet.put_slice(payload);
        self.stream.write_all(&packet).await.map_err(failed)
    }

    /// The payload of the next packet. An error packet is an error.
    async fn receive(&mut self) -> Result<&[u8], Error> {
        self.received.advance(std::mem::take(&mut self.returned_bytes));
        self.fill(HEADER_BYTES).await?;
        let length = u32::from_le_bytes([self.received[0], self.received[1], self.received[2], 0]) as usize;
        if length == PAYLOAD_BYTES_MAX {
            return Err(failed("the benchmark does not support rows of 16 MiB or more"));
        }
        self.fill(HEADER_BYTES + length).await?;
        self.returned_bytes = HEADER_BYTES + length;
        match &self.received[HEADER_BYTES..self.returned_bytes] {
            // A two-byte code, and an optional SQLSTATE.
            [ERROR, _, _, b'#', _, _, _, _, _, message @ ..] | [ERROR, _, _, message @ ..] => {
                Err(failed(String::from_utf8_lossy(message)))
            }
            payload => Ok(payload),
        }
    }

    async fn fill(&mut self, bytes: usize) -> Result<(), Error> {
        while self.received.len() < bytes {
            self.received.reserve(READ_BYTES_MIN);
            if self.stream.read_buf(&mut self.received).await.map_err(failed)? == 0 {
                return Err(failed("the MySQL server closed the connection"));
            }
        }
        Ok(())
    }
}

/// The arguments of `COM_STMT_EXECUTE`.
fn execution(statement: u32, value: Option<&str>) -> Vec<u8> {
    let mut arguments = statement.to_le_bytes().to_vec();
    // No cursor, and one iteration.
    arguments.put_u8(0);
    arguments.put_u32_le(1);
    if let Some(value) = value {
        // The value is not NULL, its type follows, and its length has eight bytes.
        arguments.put_slice(&[0, 1, ColumnType::MYSQL_TYPE_VAR_STRING as u8, 0, 0xfe]);
        arguments.put_u64_le(value.len() as u64);
        arguments.put_slice(value.as_bytes());
    }
    arguments
}

/// How a column's values are encoded in a binary row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    /// A number of this many bytes.
    Fixed(usize),
    /// A length and UTF-8.
    Text,
    /// A length and any bytes. This includes decimals and times.
    Bytes,
}

impl Layout {
    /// Reads the fixed fields at the end of a column definition.
    fn of(definition: &[u8]) -> Option<Self> {
        let [low, high, _, _, _, _, column_type, ..] = *definition.last_chunk::<12>()?;
        Some(match ColumnType::try_from(column_type).ok()? {
            ColumnType::MYSQL_TYPE_TINY => Self::Fixed(1),
            ColumnType::MYSQL_TYPE_SHORT | ColumnType::MYSQL_TYPE_YEAR => Self::Fixed(2),
            ColumnType::MYSQL_TYPE_INT24 | ColumnType::MYSQL_TYPE_LONG | ColumnType::MYSQL_TYPE_FLOAT => Self::Fixed(4),
            ColumnType::MYSQL_TYPE_LONGLONG | ColumnType::MYSQL_TYPE_DOUBLE => Self::Fixed(8),
            _ if u16::from_le_bytes([low, high]) == BINARY => Self::Bytes,
            _ => Self::Text,
        })
    }
}

/// Checks the bounds of every value and the UTF-8 of every string, as Arrow does for the gRPC client.
fn check_row(row: &[u8], layouts: &[Layout]) -> Option<()> {
    /// The unused bits at the start of the bitmap of NULLs.
    const SKIPPED_BITS: usize = 2;
    let [0, rest @ ..] = row else { return None };
    let (nulls, mut values) = rest.split_at_checked((SKIPPED_BITS + layouts.len()).div_ceil(8))?;
    for (bit, layout) in (SKIPPED_BITS..).zip(layouts) {
        if nulls[bit / 8] & (1 << (bit % 8)) != 0 {
            continue;
        }
        let bytes = match layout {
            Layout::Fixed(bytes) => *bytes,
            Layout::Text | Layout::Bytes => take_length(&mut values)?,
        };
        let value = values.split_off(..bytes)?;
        if *layout == Layout::Text {
            std::str::from_utf8(value).ok()?;
        }
    }
    values.is_empty().then_some(())
}

/// Consumes a length-encoded integer that is smaller than a packet.
fn take_length(packet: &mut &[u8]) -> Option<usize> {
    let bytes: usize = match *packet.split_off_first()? {
        short @ 0..=250 => return Some(short.into()),
        0xfc => 2,
        0xfd => 3,
        _ => return None,
    };
    let mut digits = packet.split_off(..bytes)?;
    Some(digits.get_uint_le(bytes) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mysql_row_is_rejected_if_truncated_padded_or_not_utf8() {
        let layouts = [Layout::Fixed(8), Layout::Text, Layout::Text, Layout::Bytes];
        // The second value is NULL, and the last has 300 bytes.
        let row = |text: &[u8]| -> Vec<u8> {
            let parts: [&[u8]; 6] = [&[0, 0b1000], &[7; 8], &[2], text, &[0xfc, 44, 1], &[0xff; 300]];
            parts.concat()
        };
        let mut valid = row(b"up");
        assert_eq!(check_row(&valid, &layouts), Some(()));
        for length in 0..valid.len() {
            assert_eq!(check_row(&valid[..length], &layouts), None, "{length} bytes");
        }
        assert_eq!(check_row(&row(b"u\xff"), &layouts), None);
        valid.push(0);
        assert_eq!(check_row(&valid, &layouts), None);
    }
}
