//! `unum backup`: saves the catalog to a file and verifies backup files.

use std::fs::File;
use std::io::{BufReader, BufWriter, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use clap::Subcommand;
use unum_host::file_kind::{self, FileKind};
use unum_proto::io_error;
use unum_sdk::backup::{HISTORY_MAGIC, Header, Reader};
use unum_sdk::{BackupOptions, Client, Error};

use crate::output::warn;
use crate::{Connection, print};

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Save a consistent snapshot of the catalog from a running replica. Restore it with `unumd restore`.
    Save {
        /// Output file, or - for standard output.
        file: PathBuf,
        /// Back up the replica's local state, even without quorum. Recently acknowledged writes may be missing.
        #[arg(long)]
        stale: bool,
        /// Leave out the history samples, which a restored cluster then reports as lost.
        #[arg(long, overrides_with = "history")]
        no_history: bool,
        /// Include the history samples, which is the default.
        #[arg(long)]
        history: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Verify the checksums of a backup and print its metadata.
    Inspect {
        /// Backup file.
        file: PathBuf,
    },
}

fn failed(path: &Path) -> impl Fn(std::io::Error) -> Error {
    let path = path.display().to_string();
    move |error| Error::Refused(format!("{path}: {}", io_error::explain_at(&path, &error)))
}

fn described(header: &Header) -> String {
    let Header { cluster, revision, state_hash, taken_at, version, nodes, tables, .. } = header;
    format!(
        "cluster {cluster}, revision {revision}, state hash {state_hash}\n{nodes} nodes, {tables} tables, taken at {taken_at} by version {version}"
    )
}

pub(crate) async fn run(command: BackupCommand) -> Result<(), Error> {
    match command {
        BackupCommand::Save { file, stale, no_history, connection, .. } => {
            save(&file, stale, !no_history, &connection).await
        }
        BackupCommand::Inspect { file } => {
            let opened = File::open(&file).map_err(failed(&file))?;
            let mut reader = Reader::begin(BufReader::new(opened)).map_err(|error| {
                Error::Refused(format!("{}: {}", file.display(), file_kind::explain(&file, FileKind::Backup, &error)))
            })?;
            let mut start = Vec::new();
            reader.by_ref().take(HISTORY_MAGIC.len() as u64).read_to_end(&mut start).map_err(failed(&file))?;
            std::io::copy(&mut reader, &mut std::io::sink()).map_err(failed(&file))?;
            let history = if start == HISTORY_MAGIC { "\nincludes history" } else { "" };
            print(&format!("{}{history}", described(reader.header())))
        }
    }
}

async fn write<W: Write>(client: &Client, stale: bool, history: bool, to: W) -> Result<(Header, W), Error> {
    let mut result = client.backup(BackupOptions::default().stale(stale).history(history), to).await;
    if let Err(Error::Deadline { last, .. }) = &mut result
        && !stale
        && !last.contains("--stale")
    {
        last.push_str("; without a quorum, --stale saves one replica's local state");
    }
    result
}

async fn save(path: &Path, stale: bool, history: bool, connection: &Connection) -> Result<(), Error> {
    let client = connection.builder()?.connect().await?;
    if path == Path::new("-") || path == Path::new("/dev/stdout") {
        let out = std::io::stdout();
        if out.is_terminal() {
            return Err(Error::Refused(
                "cannot write a backup to a terminal; specify a file or redirect standard output".into(),
            ));
        }
        return write(&client, stale, history, BufWriter::new(out)).await.map(drop);
    }
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        let why = format!("{} is not a regular file; specify a file, or - for standard output", path.display());
        return Err(Error::Refused(why));
    }
    // Write to a temporary file, so that `path` never holds a partial backup.
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let file = tempfile::NamedTempFile::new_in(directory).map_err(failed(path))?;
    let (header, written) = write(&client, stale, history, BufWriter::new(file)).await?;
    let mut file = written.into_inner().map_err(|e| failed(path)(e.into_error()))?;
    file.flush().and_then(|()| file.as_file().sync_all()).map_err(failed(path))?;
    keep_other_file(path, &header)?;
    file.persist(path).map_err(|e| failed(path)(e.error))?;
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(failed(path))?;
    print(&described(&header))
}

/// Renames the file at `path`, unless it is empty or an earlier backup of the same cluster.
fn keep_other_file(path: &Path, new: &Header) -> Result<(), Error> {
    if !path.metadata().is_ok_and(|found| found.len() > 0) {
        return Ok(());
    }
    let what = match File::open(path).and_then(Reader::begin).as_ref().map(Reader::header) {
        Ok(old) if old.cluster != new.cluster => format!("a backup of another cluster ({})", old.cluster),
        // A stale backup can come from a replica that is far behind.
        Ok(old) if old.revision > new.revision => format!("a backup of a later revision ({})", old.revision),
        Ok(_) => return Ok(()),
        Err(_) => "not a readable backup".to_owned(),
    };

    let mut names = (1..=u32::MAX).map(|number| path.with_added_extension(format!("~{number}~")));
    let kept = names.find(|name| name.symlink_metadata().is_err());
    let kept = kept.ok_or_else(|| failed(path)(std::io::ErrorKind::AlreadyExists.into()))?;
    std::fs::rename(path, &kept).map_err(failed(path))?;
    let (path, kept) = (path.display(), kept.display());
    warn(&format!("{path} was {what}, and is kept as {kept}; if you need it, rename both files"));
    Ok(())
}
