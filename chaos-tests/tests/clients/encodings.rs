//! Users' files and bodies, saved in other encodings, give the result of plain UTF-8 or an error that names the cause.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Finished, binary, run};
use unum_chaos_tests::harness::http::Response;

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

/// Checks `read` on each encoding of `text`, which must have a character outside ASCII. Its result for UTF-8 must
/// contain `expected`.
fn check(text: &str, expected: &str, mut read: impl FnMut(&[u8]) -> Result<String>) -> Result<()> {
    let marked = format!("\u{feff}{text}");
    let latin1: Vec<u8> = text.chars().map(|letter| u8::try_from(letter).unwrap()).collect();
    for (name, bytes) in [("Latin-1", latin1), ("UTF-16 without a mark", utf16(text, u16::to_le_bytes))] {
        let result = read(&bytes)?;
        assert!(result.contains("UTF-8") && !result.contains(expected), "{name}: {result}");
    }

    let clean = read(text.as_bytes())?;
    assert!(clean.contains(expected), "{clean}");
    for (name, bytes) in [
        ("CRLF", text.replace('\n', "\r\n").into_bytes()),
        ("UTF-8 with a mark", marked.clone().into_bytes()),
        ("UTF-16LE", utf16(&marked.replace('\n', "\r\n"), u16::to_le_bytes)),
        ("UTF-16BE", utf16(&marked, u16::to_be_bytes)),
    ] {
        assert_eq!(read(&bytes)?, clean, "{name}");
    }
    Ok(())
}

/// Like [`check`], for a command that reads the file `path`.
fn check_file(path: &Path, text: &str, expected: &str, command: impl Fn() -> Result<Finished>) -> Result<()> {
    check(text, expected, |bytes| {
        std::fs::write(path, bytes)?;
        let done = command()?;
        Ok(if done.code == Some(0) { done.stdout } else { done.stderr })
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_files_scripts_and_http_bodies() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let path = cluster.dir().join("input");
    let file = path.to_str().unwrap();
    let push = ["push", "--node-type=t", "--id=a", "--table=cities", "--dry-run", "--file", file];
    check_file(&path, "city,n\nZürich,1\n", "Zürich", || cluster.unum(&push))?;

    let script = "SELECT 'Zürich' AS city -- one\n, 2 AS n;\n";
    check_file(&path, script, "Zürich,2", || cluster.unum(&["sql", "--format=csv", "-f", file]))?;
    check_file(&path, script, "Zürich,2", || cluster.unum(&["sql", "--format=csv", "-e", &format!("\\i {file}")]))?;

    let post = |route: &str, body: &[u8]| {
        let mut stream = TcpStream::connect(&cluster.member(1).http_addr)?;
        let headers =
            format!("Host: localhost\r\nAccept: text/csv\r\nConnection: close\r\nContent-Length: {}", body.len());
        stream.write_all(&[format!("POST {route} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes(), body].concat())?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response)?;
        Ok(Response::parse(&response)?.text())
    };
    check(script, "Zürich,2", |body| post("/v1/query", body))
}

#[test]
fn configuration_files() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("input");
    let (file, unum, unumd) = (path.to_str().unwrap(), binary("unum")?, binary("unumd")?);
    let agent =
        "# Zürich\n[[node]]\ntype = 'redis'\nid = 'cache_1'\n[[node.source]]\nkind = 'redis'\nurl = 'redis://db'\n";
    check_file(&path, agent, "cache_1", || run(&unum, &["database", "list", "--config", file], ""))?;

    // The replica gets as far as its next missing option.
    let replica = "# Zürich\n[replica]\nid = 1\n";
    check_file(&path, replica, "--data-dir is required", || run(&unumd, &["serve", "--config", file], ""))
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_their_key() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let certs = authority.issue("user/root")?;
    let query = ["sql", "--format=csv", "--certs", certs.to_str().unwrap(), "-e", "SELECT 'logged in'"];
    for name in ["replicas-authority.pem", "certificate.pem", "key.pem"] {
        let path = certs.join(name);
        let text = std::fs::read_to_string(&path)? + "Zürich\n";
        check_file(&path, &text, "logged in", || cluster.unum(&query))?;
    }
    Ok(())
}
