//! Tests of the warning counts in MySQL packets. They use no driver, because a driver supports only one kind of EOF.

use std::io::{Read, Write};
use std::net::TcpStream;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT};

const CLIENT_PROTOCOL_41: u32 = 1 << 9;
const CLIENT_SECURE_CONNECTION: u32 = 1 << 15;
const CLIENT_DEPRECATE_EOF: u32 = 1 << 24;
const COM_QUERY: u8 = 0x03;
const COM_STMT_PREPARE: u8 = 0x16;
const COM_STMT_EXECUTE: u8 = 0x17;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Text,
    Prepared,
    Cursor,
}

struct Connection {
    stream: TcpStream,
    has_legacy_eof: bool,
}

impl Connection {
    fn open(address: &str, has_legacy_eof: bool) -> Result<Self> {
        let mut connection = Self { stream: TcpStream::connect(address)?, has_legacy_eof };
        connection.stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
        connection.skip(1)?;
        let eof = if has_legacy_eof { 0 } else { CLIENT_DEPRECATE_EOF };
        let capabilities = CLIENT_PROTOCOL_41 | CLIENT_SECURE_CONNECTION | eof;
        // The capabilities, a packet size limit of 16 MiB, utf8mb4, a filler, the user and an empty password.
        connection.write(1, &[&capabilities.to_le_bytes(), &[0, 0, 0, 1, 45], &[0; 23], b"ann\0\0"])?;
        connection.skip(1)?;
        Ok(connection)
    }

    fn write(&mut self, sequence: u8, fields: &[&[u8]]) -> Result<()> {
        let payload = fields.concat();
        let mut header = u32::try_from(payload.len())?.to_le_bytes();
        header[3] = sequence;
        Ok(self.stream.write_all(&[header.as_slice(), payload.as_slice()].concat())?)
    }

    fn read(&mut self) -> Result<Vec<u8>> {
        let mut header = [0; 4];
        self.stream.read_exact(&mut header)?;
        header[3] = 0;
        let mut payload = vec![0; usize::try_from(u32::from_le_bytes(header))?];
        self.stream.read_exact(&mut payload)?;
        ensure!(payload[0] != 0xff, "{}", String::from_utf8_lossy(&payload));
        Ok(payload)
    }

    fn skip(&mut self, packets: u8) -> Result<()> {
        (0..packets).try_for_each(|_| self.read().map(drop))
    }

    /// Returns the row packets, and the warning count of the last packet. A cursor's rows are not fetched.
    fn run(&mut self, sql: &str, mode: Mode) -> Result<(Vec<Vec<u8>>, u16)> {
        if mode == Mode::Text {
            self.write(0, &[&[COM_QUERY], sql.as_bytes()])?;
        } else {
            self.write(0, &[&[COM_STMT_PREPARE], sql.as_bytes()])?;
            let prepared = self.read()?;
            self.skip(prepared[5] + u8::from(self.has_legacy_eof))?;
            self.write(0, &[&[COM_STMT_EXECUTE], &prepared[1..5], &[u8::from(mode == Mode::Cursor), 1, 0, 0, 0]])?;
        }
        let columns = self.read()?[0];
        self.skip(columns + u8::from(self.has_legacy_eof && mode != Mode::Cursor))?;
        let mut rows = Vec::new();
        loop {
            let packet = self.read()?;
            if packet[0] == 0xfe {
                let at = if self.has_legacy_eof { 1 } else { 5 };
                return Ok((rows, u16::from_le_bytes([packet[at], packet[at + 1]])));
            }
            rows.push(packet);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn showing_warnings_neither_raises_nor_clears_them() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    for has_legacy_eof in [true, false] {
        let mut connection = Connection::open(&cluster.member(1).mysql_addr, has_legacy_eof)?;
        for mode in [Mode::Text, Mode::Prepared, Mode::Cursor] {
            assert_eq!(connection.run("SELECT 1 / FLOOR(RAND())", mode)?.1, 1, "{mode:?}");
            for sql in ["SHOW WARNINGS", "SHOW ERRORS", "SHOW COUNT(*) WARNINGS", "show count( * ) errors"] {
                assert_eq!(connection.run(sql, mode)?.1, 0, "{sql}, {mode:?}");
                assert_eq!(connection.run("SHOW WARNINGS", Mode::Text)?.0.len(), 1, "after {sql}, {mode:?}");
            }
            assert_eq!(connection.run("SHOW COUNT(*) WARNINGS", Mode::Text)?.0, [b"\x011".to_vec()]);
            connection.run("SELECT 1", mode)?;
            assert_eq!(connection.run("SHOW COUNT(*) WARNINGS", Mode::Text)?.0, [b"\x010".to_vec()]);
        }
    }
    Ok(())
}
