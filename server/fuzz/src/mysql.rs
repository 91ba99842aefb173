//! Fuzz target for the MySQL protocol: handshakes, commands and prepared statement parameters.
//!
//! The server must respond until the client disconnects, and never with an internal error.

use std::io;
use std::time::Duration;

use bytes::BufMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::pieces::{joined, pieces};
use crate::served::{self, Served};

/// The timeout for all replies on a connection, needed because a statement may sleep.
const TIMEOUT: Duration = Duration::from_millis(200);

/// Client capability flags.
const COMPRESS: u32 = 0x20;
const PLAIN: u32 = 0x0109_8200;

const QUIT: &[u8] = &[0x01];
const QUERY: u8 = 0x03;
const PREPARE: u8 = 0x16;
const EXECUTE: u8 = 0x17;
const SEND_LONG_DATA: u8 = 0x18;

/// The ID of a connection's first prepared statement.
const FIRST: [u8; 4] = 1_u32.to_le_bytes();

/// A valid handshake response with capabilities `can`.
fn hello(can: u32) -> Vec<u8> {
    let mut packet = Vec::new();
    packet.put_u32_le(can);
    packet.put_u32_le(1 << 24);
    packet.put_u8(45);
    packet.put_bytes(0, 23);
    packet.put_slice(b"ann\0\0caching_sha2_password\0");
    packet
}

/// Frames a packet with the given sequence number.
fn framed(packet: &[u8], number: u8) -> Vec<u8> {
    let mut framed = Vec::new();
    framed.put_uint_le(packet.len() as u64, 3);
    framed.put_u8(number);
    framed.put_slice(packet);
    framed
}

/// Sends the handshake and commands, then reads until the server closes the connection.
async fn exchange(served: &Served, hello: &[u8], commands: impl Iterator<Item = Vec<u8>>) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(served.replica.mysql).await?;
    stream.write_all(&framed(hello, 1)).await?;
    let is_compressed = hello.first_chunk().is_some_and(|can| u32::from_le_bytes(*can) & COMPRESS != 0);
    for command in commands.chain([QUIT.to_vec()]) {
        let packet = framed(&command, 0);
        if is_compressed {
            // Wrap the packet in a compression frame without compressing it.
            let mut head = Vec::new();
            head.put_uint_le(packet.len() as u64, 3);
            head.put_slice(&[0; 4]);
            stream.write_all(&head).await?;
        }
        stream.write_all(&packet).await?;
    }
    let mut answers = Vec::new();
    stream.read_to_end(&mut answers).await?;
    Ok(answers)
}

fn run_connection(hello: &[u8], commands: impl Iterator<Item = Vec<u8>>) {
    served::asked(async |served| {
        // A disconnect or timeout is an acceptable outcome.
        if let Ok(Ok(answers)) = tokio::time::timeout(TIMEOUT, exchange(served, hello, commands)).await {
            let is_ours = answers.windows(14).any(|part| part == b"internal error");
            assert!(!is_ours, "{}", String::from_utf8_lossy(&answers));
        }
    });
}

/// Uses the first piece as the handshake response and the rest as commands.
pub fn packets(input: &[u8]) {
    let mut pieces = pieces(input);
    let Some(hello) = pieces.next() else { return };
    run_connection(hello, pieces.map(<[u8]>::to_vec));
}

/// Uses each piece as the parameters of a three-parameter statement, or as long data.
pub fn parameters(input: &[u8]) {
    let prepare = [&[PREPARE], &b"SELECT ?, ? + 1, CONCAT(?)"[..]].concat();
    let values = pieces(input).map(|piece| match piece.split_first() {
        Some((ahead, rest)) if ahead % 4 == 3 => [&[SEND_LONG_DATA], &FIRST[..], rest].concat(),
        Some((_, rest)) => [&[EXECUTE], &FIRST[..], &[0, 1, 0, 0, 0], rest].concat(),
        None => vec![EXECUTE],
    });
    run_connection(&hello(PLAIN), [prepare].into_iter().chain(values));
}

pub fn packet_seeds() -> Vec<Vec<u8>> {
    let query = |sql: &str| [&[QUERY], sql.as_bytes()].concat();
    let prepare = [&[PREPARE], &b"SELECT id FROM nodes WHERE id = ?"[..]].concat();
    let execute = [&[EXECUTE], &FIRST[..], &[0, 1, 0, 0, 0, 0, 1, 0xfd, 0, 1, b'a']].concat();
    vec![
        joined([hello(PLAIN), query("SELECT 1; SELECT 'a', 2.5, NULL"), prepare, execute]),
        joined([hello(PLAIN | COMPRESS), query("SELECT REPEAT('x', 300)"), vec![0x0e]]),
        // Change schema, ping, list fields, read statistics, change user and reset the session.
        joined([
            hello(PLAIN),
            b"\x02information_schema".to_vec(),
            vec![0x0e],
            b"\x04tables\0".to_vec(),
            vec![0x09],
            b"\x11bob\0\0unum\0\x2d\0caching_sha2_password\0".to_vec(),
            vec![0x1f],
        ]),
    ]
}

pub fn parameter_seeds() -> Vec<Vec<u8>> {
    // An integer, a string and a date; then the same types with a NULL and long data.
    let types = [0, 1, 0x08, 0, 0xfd, 0, 0x0c, 0];
    let values = [&7_u64.to_le_bytes()[..], b"\x01a", &[4, 0xe8, 0x07, 2, 29]].concat();
    let first = [&[0], &types[..], &values].concat();
    vec![joined([first, vec![3, 2, 0, b'x'], [&[0, 2, 0], &7_u64.to_le_bytes()[..]].concat()])]
}
