use std::fs::File;
use std::io::{ErrorKind, Write};
use std::time::SystemTime;

use super::follower::{BEHIND_BYTES_MAX, explain};
use super::open_file::{BACKLOG_BYTES, BACKLOG_BYTES_MAX};
use super::*;
use crate::subprocess::Kind;

/// [`Followed`] without the subprocess.
struct Reader {
    request: Request,
    follower: Follower,
}

impl Reader {
    fn new(path: &Path) -> Self {
        let files = Files { path: path.to_owned(), names: "*.log".into() };
        let request = Request { files, backlog_entries: None, bookmark: None, is_first: true };
        Self { request, follower: Follower::start() }
    }

    fn restart(&mut self) {
        (self.follower, self.request.is_first) = (Follower::start(), true);
    }

    fn batch(&mut self) -> Result<Batch, String> {
        let (batch, bookmark) = self.follower.answer(self.request.clone())?;
        (self.request.bookmark, self.request.is_first) = (Some(bookmark), false);
        Ok(batch)
    }

    /// The next bytes, with the backlog in parentheses and a question mark for a lost position.
    fn text(&mut self) -> String {
        let batch = self.batch().unwrap();
        let text = |chunk: Chunk| match String::from_utf8(chunk.bytes).unwrap() {
            text if chunk.is_backlog => format!("({text})"),
            text => text,
        };
        batch.is_position_lost.then(|| "?".to_owned()).into_iter().chain(batch.chunks.into_iter().map(text)).collect()
    }
}

/// Returns a function that appends to a file in `directory`, each time with a later modification time.
fn writer(directory: &Path) -> impl FnMut(&str, &str) {
    let mut time = SystemTime::UNIX_EPOCH;
    move |name, text| {
        let mut file = File::options().append(true).create(true).open(directory.join(name)).unwrap();
        file.write_all(text.as_bytes()).unwrap();
        time += Duration::from_secs(1);
        file.set_modified(time).unwrap();
    }
}

#[test]
fn a_directory_is_read_in_order_and_each_byte_once() {
    for restarts in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (mut reader, mut append) = (Reader::new(dir.path()), writer(dir.path()));
        assert!(reader.batch().unwrap_err().contains("no file that matches *.log"));
        append("Tue.log", "last week");
        append("Sat.log", "a");
        assert_eq!(reader.text(), "(a)");
        for (name, text) in [("Sat.log", "b"), ("Sun.log", "c"), ("x.log.gz", "!"), ("Mon.log", "d"), ("Tue.log", "e")]
        {
            append(name, text);
        }
        if restarts {
            reader.restart();
        }
        assert_eq!(reader.text(), if restarts { "(a)bcde" } else { "bcde" });
        // PostgreSQL's `log_truncate_on_rotation`.
        std::fs::write(dir.path().join("Sat.log"), "fgh").unwrap();
        assert_eq!(reader.text(), "fgh");
    }
}

#[test]
fn a_read_is_bounded_and_a_large_backlog_is_skipped() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut reader = Reader::new(file.path());
    let mut grow_to = |length: u64| {
        file.as_file().set_len(length).unwrap();
        let batch = reader.batch().unwrap();
        (batch.chunks[0].skipped_bytes, batch.chunks[0].bytes.len() as u64, batch.has_more)
    };
    assert_eq!(grow_to(0), (0, 0, false));
    assert_eq!(grow_to(BATCH_BYTES_MAX + 1), (0, BATCH_BYTES_MAX, true));
    let skipped = BEHIND_BYTES_MAX + 1 - BACKLOG_BYTES;
    assert_eq!(grow_to(BATCH_BYTES_MAX + BEHIND_BYTES_MAX + 1), (skipped, BACKLOG_BYTES, false));
}

#[test]
fn the_backlog_grows_until_it_has_enough_entries_or_reaches_its_limit() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let entry = format!("# entry\n{}", "x".repeat(BACKLOG_BYTES as usize - 8));
    (0..33).for_each(|_| file.write_all(entry.as_bytes()).unwrap());
    for (entries, bytes) in [(2, 3 * BACKLOG_BYTES), (100, BACKLOG_BYTES_MAX)] {
        let mut reader = Reader::new(file.path());
        reader.request.backlog_entries = Some(("# entry".into(), entries));
        assert_eq!(reader.batch().unwrap().chunks[0].skipped_bytes, 33 * BACKLOG_BYTES - bytes);
    }
}

#[test]
fn a_renamed_file_is_read_until_the_writer_switches() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let (mut reader, mut append) = (Reader::new(&path), writer(dir.path()));
    assert!(reader.batch().is_err());
    append("log", "a");
    assert_eq!(reader.text(), "(a)");
    append("log", "b");
    std::fs::rename(&path, dir.path().join("log.1")).unwrap();
    append("log.1", "c");
    // logrotate creates the new file before it signals the writer.
    append("log", "");
    assert_eq!(reader.text(), "bc");
    append("log.1", "d");
    append("log", "e");
    assert_eq!([reader.text(), reader.text()], ["de", ""]);
    std::fs::write(&path, "regrown").unwrap();
    assert_eq!(reader.text(), "regrown");
}

#[test]
fn the_copies_of_a_truncated_file_are_finished_also_after_a_restart() {
    for restarts in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let (mut reader, mut append) = (Reader::new(&path), writer(dir.path()));
        append("a.log", "a");
        assert_eq!(reader.text(), "(a)");
        // The files after two runs of logrotate with `copytruncate`, and those of other programs.
        std::fs::write(&path, "").unwrap();
        for (name, text) in [("a.log.2", "ab"), ("a.log.1", "c"), ("a.log.3.gz", "!"), ("a2.log", "!"), ("a.log", "d")]
        {
            append(name, text);
        }
        if restarts {
            reader.restart();
        }
        assert_eq!(reader.text(), if restarts { "(a)bcd" } else { "bcd" });
    }
}

#[test]
fn a_new_helper_continues_at_the_bookmark_or_reports_its_loss() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let (mut reader, mut append) = (Reader::new(&path), writer(dir.path()));
    append("log", "a");
    assert_eq!(reader.text(), "(a)");
    append("log", "b");
    reader.follower = Follower::start();
    assert_eq!(reader.text(), "b");
    std::fs::write(&path, "other").unwrap();
    reader.restart();
    assert_eq!(reader.text(), "?(other)");
}

#[test]
fn a_redirected_reader_finishes_its_file_and_takes_the_other_as_a_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let (mut reader, mut append) = (Reader::new(&dir.path().join("a")), writer(dir.path()));
    append("b", "old");
    append("a", "1");
    assert_eq!(reader.text(), "(1)");
    append("a", "2");
    reader.request.files.path = dir.path().join("b");
    assert_eq!(reader.text(), "2(old)");
    append("b", "3");
    assert_eq!(reader.text(), "3");
}

#[test]
fn denied_log_names_the_deepest_visible_directory() {
    let dir = tempfile::tempdir().unwrap();
    let why = explain(&dir.path().join("hidden/a.log"), &ErrorKind::PermissionDenied.into());
    assert!(why.contains(&format!("keep the owner of {},", dir.path().display())), "{why}");
}
