//! Connects over TLS with a client certificate, or with `UNUM_USER` and `UNUM_PASSWORD`.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 UNUM_CERTS=DIR cargo run --example tls`

#![allow(clippy::print_stdout)]

use std::path::PathBuf;

use unum_client::Client;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());
    let dir = PathBuf::from(std::env::var_os("UNUM_CERTS").ok_or("set UNUM_CERTS to the certificate directory")?);
    let mut builder = Client::builder(endpoints.split(',')).certs(dir);
    if let (Ok(user), Ok(password)) = (std::env::var("UNUM_USER"), std::env::var("UNUM_PASSWORD")) {
        // A password user needs only the CA certificate.
        builder = builder.password(user, password);
    }
    let client = builder.connect().await?;
    for row in client.query("SELECT CURRENT_USER() AS name").await?.rows() {
        println!("authenticated as {}", row.get::<String>("name")?);
    }
    Ok(())
}
