//! Top-level items of earlier releases, implemented with their replacements.

use arrow::array::RecordBatch;
use tokio::net::TcpListener;

use crate::{Client, Error};

impl Client {
    /// Creates a client that connects on first use.
    ///
    /// # Errors
    /// [`Error::Refused`] if `endpoints` is empty or contains an invalid address.
    #[deprecated(note = "use `Client::builder(endpoints).build()`")]
    pub fn connect_lazy<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> Result<Self, Error> {
        Self::builder(endpoints).build()
    }
}

/// The former name of [`crate::serve_stub`].
#[deprecated(note = "renamed to `serve_stub`")]
pub async fn serve_stand_in(listener: TcpListener, rows: Option<RecordBatch>) -> Result<(), Error> {
    crate::transport::serve_stub(listener, rows).await
}
