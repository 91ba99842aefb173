//! `unum history export`: copies the history to a directory or an S3 bucket as Parquet files.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Subcommand;
use futures::TryStreamExt;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::buffered::BufWriter;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, RetryConfig};
use tokio::io::AsyncWriteExt;
use unum_proto::io_error;
use unum_sdk::Error;
use unum_sdk::export::{Block, Export};

use crate::{Connection, print};

/// Retries of one S3 request. The default of 10 takes minutes to report a wrong endpoint.
const S3_RETRIES_MAX: usize = 5;

const S3_REMEDY: &str = "check the bucket, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT";

const CA_REMEDY: &str = "install the ca-certificates package, or set SSL_CERT_FILE to the server's CA certificate";

/// Causes as the HTTP client words them, and their remedies.
const REMEDIES: [(&str, &str); 3] = [
    ("UnknownIssuer", CA_REMEDY),
    ("No CA certificates", CA_REMEDY),
    ("URL scheme is not allowed", "use an https:// endpoint, or set AWS_ALLOW_HTTP=true on a trusted network"),
];

#[derive(Debug, Subcommand)]
pub(crate) enum HistoryCommand {
    /// Export the history as Parquet files, for DuckDB or Spark. Requires the BACKUP privilege.
    ///
    /// Run it regularly: it skips blocks of 60 samples that the destination already has. Several clusters can share a
    /// destination. S3 is configured by AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT.
    Export {
        /// Directory, or s3://BUCKET/PREFIX.
        destination: String,
        #[command(flatten)]
        connection: Connection,
    },
}

pub(crate) async fn run(command: HistoryCommand) -> Result<(), Error> {
    let HistoryCommand::Export { destination, connection } = command;
    let client = connection.builder()?.connect().await?;
    let blocks = client.history_blocks().await?;
    let mut destination = Destination::open(destination)?;
    let markers = destination.markers().await?;
    let (skipped, wanted): (Vec<_>, Vec<_>) = blocks.iter().partition(|block| markers.contains(&block.marker));
    for block in &wanted {
        destination.store_block(client.export_history(block.number).await?).await?;
    }
    let Destination { name, files, bytes, .. } = destination;
    print(&format!(
        "exported to {name}: blocks {}, files {files}, bytes {bytes}; blocks skipped as already exported: {}",
        wanted.len(),
        skipped.len(),
    ))?;
    match wanted.first().and_then(|first| expired_before(first, &markers)).filter(|_| skipped.is_empty()) {
        Some(count) => Err(Error::Refused(format!(
            "blocks that expired since the last export: {count}; export more often, or raise the history's RETENTION \
             or SIZE"
        ))),
        None => Ok(()),
    }
}

/// The number of blocks between `first` and the last one that its cluster has exported, if there are any.
fn expired_before(first: &Block, markers: &BTreeSet<String>) -> Option<u64> {
    let (cluster, _) = first.marker.rsplit_once('/')?;
    let last: u64 =
        markers.range(..first.marker.clone()).next_back()?.strip_prefix(cluster)?.strip_prefix('/')?.parse().ok()?;
    first.number.checked_sub(last + 1).filter(|count| *count > 0)
}

struct Destination {
    name: String,
    store: Arc<dyn ObjectStore>,
    /// Set for a local directory, whose files `object_store` does not sync.
    directory: Option<PathBuf>,
    files: u64,
    bytes: u64,
}

/// Reports an error with all of its causes, because an HTTP error's own text omits them.
fn failed(name: &str, error: impl Into<Box<dyn std::error::Error>>) -> Error {
    let error = error.into();
    let mut message = format!("cannot export to {name}: {error}");
    for cause in std::iter::successors(error.source(), |cause| (*cause).source()).map(ToString::to_string) {
        if !message.contains(&cause) {
            message.extend([": ", &cause]);
        }
    }
    let of_s3 = (name.starts_with("s3://") && error.is::<object_store::Error>()).then_some(S3_REMEDY);
    let of_system = std::iter::successors(Some(&*error), |cause| (*cause).source())
        .find_map(|cause| io_error::remedy(cause.downcast_ref()?));
    let known = REMEDIES.iter().find(|(cause, _)| message.contains(cause)).map(|(_, remedy)| *remedy);
    if let Some(remedy) = known.or(of_s3).or(of_system) {
        message.extend(["; ", remedy]);
    }
    Error::Refused(message)
}

impl Destination {
    fn open(name: String) -> Result<Self, Error> {
        let (store, directory): (Arc<dyn ObjectStore>, _) = match name.split_once("://") {
            Some(("s3", location)) => {
                let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
                if bucket.is_empty() {
                    return Err(failed(&name, "the bucket is missing; write s3://BUCKET/PREFIX"));
                }
                unum_proto::pki::tls::install_provider();
                let retry = RetryConfig { max_retries: S3_RETRIES_MAX, ..RetryConfig::default() };
                // A bucket with Object Lock accepts no upload without a checksum.
                let builder = AmazonS3Builder::from_env().with_checksum_algorithm(Checksum::SHA256);
                let bucket = builder.with_bucket_name(bucket).with_retry(retry).build();
                let prefix = Path::parse(prefix).map_err(|error| failed(&name, error))?;
                (Arc::new(PrefixStore::new(bucket.map_err(|error| failed(&name, error))?, prefix)), None)
            }
            Some(_) => return Err(failed(&name, "the destination must be a directory or s3://BUCKET/PREFIX")),
            None => {
                // The export contains the data of every table.
                unum_host::output_file::keep_new_files_private();
                std::fs::create_dir_all(&name).map_err(|error| failed(&name, io_error::explain_at(&name, &error)))?;
                let store = LocalFileSystem::new_with_prefix(&name).map_err(|error| failed(&name, error))?;
                (Arc::new(store), Some(PathBuf::from(&name)))
            }
        };
        Ok(Self { name, store, directory, files: 0, bytes: 0 })
    }

    async fn markers(&self) -> Result<BTreeSet<String>, Error> {
        let markers = self.store.list(Some(&Path::from("_exported"))).map_ok(|marker| marker.location.to_string());
        markers.try_collect().await.map_err(|error| failed(&self.name, error))
    }

    /// A file becomes visible only when it is complete, and is durable before the next one starts.
    async fn store_block(&mut self, mut export: Export) -> Result<(), Error> {
        let mut piece = export.next().await?;
        while let Some(path) = piece.as_ref().map(|piece| piece.path.clone()) {
            // This rejects `..`, so a replica cannot write outside the destination.
            let location = Path::parse(&path).map_err(|error| failed(&self.name, error))?;
            let mut file = BufWriter::new(Arc::clone(&self.store), location.clone());
            let copy = async {
                while let Some(part) = piece.take_if(|piece| piece.path == path) {
                    self.bytes += part.data.len() as u64;
                    file.put(part.data.into()).await.map_err(|error| failed(&self.name, error))?;
                    piece = export.next().await?;
                }
                Ok(())
            };
            if let Err(error) = copy.await {
                if let Err(error) = file.abort().await {
                    tracing::warn!(%error, path, "cannot remove an incomplete upload");
                }
                return Err(error);
            }
            let stored = file.shutdown().await.and_then(|()| self.sync(&location));
            stored.map_err(|error| failed(&self.name, error))?;
            self.files += 1;
        }
        Ok(())
    }

    /// Syncs a local file and the directories that lead to it.
    fn sync(&self, location: &Path) -> std::io::Result<()> {
        let Some(root) = &self.directory else { return Ok(()) };
        let file = root.join(location.as_ref());
        file.ancestors().take_while(|path| path.starts_with(root)).try_for_each(|path| File::open(path)?.sync_all())
    }
}
