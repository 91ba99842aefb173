//! Adds nodes to `agent.toml`, changes and removes them. All other lines keep their bytes.

use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use toml_edit::{Document, Item, Table};
use unum_host::shared_file::{check_replaceable, look, replace};
use unum_proto::io_error;
use unum_proto::owner_only;
use unum_proto::text::decode;
use unum_sdk::Error;
use url::Url;

use crate::engines::address::{has_inline_password, server};
use crate::runtime::manifest::{FILE_BYTES_MAX, File, HEADER, NodeSpec};
use crate::source::Secret;

/// An agent's configuration file, which need not exist yet.
#[derive(Debug)]
pub struct AgentFile {
    path: PathBuf,
}

/// A source in the file.
#[derive(Debug)]
pub struct Entry {
    /// `TYPE/ID`.
    pub node: String,
    /// The kind of source.
    pub kind: String,
    /// The address, without credentials.
    pub address: String,
    /// The file that holds the password, if any.
    pub password_file: Option<PathBuf>,
}

pub(super) fn name(node: &NodeSpec) -> String {
    format!("{}/{}", node.node_type, node.id)
}

fn entries(node: &NodeSpec) -> Vec<Entry> {
    let entries = node.sources.iter().map(|spec| {
        let text = spec.url.as_deref().unwrap_or_default();
        // An unescaped password could be mistaken for a part of the address.
        let rest = text.rsplit_once('@').filter(|_| has_inline_password(text));
        let url = Url::parse(&rest.map_or(text.to_owned(), |(_, rest)| format!("tcp://{rest}")));
        Entry {
            node: name(node),
            kind: spec.kind.name().to_owned(),
            address: spec
                .engine()
                .database()
                .zip(url.ok())
                .map_or_else(|| spec.address(), |(database, url)| server(database, &url)),
            password_file: if let Some(Secret::File(path)) = &spec.password { Some(path.clone()) } else { None },
        }
    });
    entries.collect()
}

impl AgentFile {
    /// The file at `path`.
    pub fn new(path: &Path) -> Result<Self, Error> {
        let absolute = std::path::absolute(path);
        Ok(Self { path: absolute.map_err(|error| Error::Refused(format!("{}: {error}", path.display())))? })
    }

    /// The absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new("/"))
    }

    pub(super) fn error(&self, why: impl std::fmt::Display) -> Error {
        Error::Refused(format!("{}: {why}", self.path.display()))
    }

    /// Creates the file without nodes, unless it exists.
    pub fn create(&self) -> Result<(), Error> {
        let created = owner_only::create_dir_all(self.directory()).and_then(|()| {
            // Without the lock, another process could start editing the file before it has its header.
            let _lock = self.lock()?;
            owner_only::open_options()?.append(true).create_new(true).open(&self.path)?.write_all(HEADER.as_bytes())
        });
        match created {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(self.error(format!(
                "{error}; run the command as the agent's user, or choose another --state-dir or --config"
            ))),
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(self.error(io_error::explain(&error))),
            _ => Ok(()),
        }
    }

    pub(super) fn read(&self) -> Result<File, Error> {
        let bytes = match self.path.try_exists() {
            Ok(false) => Vec::new(),
            _ => look(&self.path, FILE_BYTES_MAX).map_err(|why| self.error(why))?.bytes,
        };
        File::parse(&bytes).map_err(|why| self.error(why))
    }

    /// The replica addresses in the file.
    pub fn endpoints(&self) -> Result<Vec<String>, Error> {
        Ok(self.read()?.endpoints)
    }

    /// The state directory in the file.
    pub fn state_dir(&self) -> Result<Option<PathBuf>, Error> {
        Ok(self.read()?.state_dir)
    }

    /// All sources.
    pub fn list(&self) -> Result<Vec<Entry>, Error> {
        Ok(self.read()?.nodes.iter().flat_map(entries).collect())
    }

    /// Removes the node named by `ID` or `TYPE/ID`, and returns its sources.
    pub fn remove(&self, wanted: &str) -> Result<Vec<Entry>, Error> {
        let node = self.find(wanted)?;
        self.edit(|text| without_node(text, &node)).map(|()| entries(&node))
    }

    /// The node named by `ID` or `TYPE/ID`.
    pub(super) fn find(&self, wanted: &str) -> Result<NodeSpec, Error> {
        let mut nodes = self.read()?.nodes;
        nodes.retain(|node| !node.sources.is_empty() && (node.id == wanted || name(node) == wanted));
        match &nodes[..] {
            [node] => Ok(node.clone()),
            // Do not echo the argument, because a URL may contain a password.
            [] if wanted.contains([':', '@']) => {
                Err(self.error("specify the database by its ID, not its address; see `unum database list`"))
            }
            [] => Err(self.error(format!("no database has the ID {wanted:?}; see `unum database list`"))),
            [first, ..] => Err(self.error(format!("several nodes have this ID; add the type, as in {}", name(first)))),
        }
    }

    /// Fails if the file's layout or permissions would prevent appending `section`.
    pub(super) fn check_append(&self, section: &str) -> Result<(), Error> {
        self.check_edit(|text| with_section(text, section))
    }

    /// Fails if [`Self::edit`] would.
    pub(super) fn check_edit(&self, change: impl FnOnce(&str) -> Result<String, String>) -> Result<(), Error> {
        look(&self.path, FILE_BYTES_MAX)
            .and_then(|before| change(&decode(&before.bytes).map_err(|invalid| invalid.to_string())?))
            .and_then(|_| check_replaceable(&self.path))
            .map_err(|why| self.error(why))
    }

    pub(super) fn append(&self, section: &str) -> Result<(), Error> {
        self.create()?;
        self.edit(|text| with_section(text, section))
    }

    /// Stores a password next to the file, readable only by the file's owner. Returns its path if it is a new file.
    pub(super) fn save_password(&self, name: &str, password: &str) -> Result<Option<PathBuf>, Error> {
        self.create()?;
        let (path, new) =
            (self.directory().join(name), self.directory().join(format!("{name}.{}", std::process::id())));
        let save = || {
            let mut file = owner_only::open_options()?.write(true).create_new(true).open(&new)?;
            if rustix::process::geteuid().is_root() {
                fchown(&file, Some(self.path.metadata()?.uid()), None)?;
            }
            writeln!(file, "{password}")?;
            file.sync_all()?;
            std::fs::rename(&new, &path)
        };
        let is_new = !path.exists();
        save().map_err(|error| {
            let error = Error::Refused(format!("cannot write {}: {}", path.display(), io_error::explain(&error)));
            self.discard_password(new.exists().then_some(&new), error)
        })?;
        Ok(is_new.then_some(path))
    }

    /// Deletes a password file that `error` has left unused, and returns the error to report.
    pub(super) fn discard_password(&self, path: Option<&PathBuf>, error: Error) -> Error {
        // A concurrent command may have added the same database.
        let is_used = self.list().is_ok_and(|all| all.iter().any(|entry| entry.password_file.as_ref() == path));
        let Some(path) = path.filter(|_| !is_used) else { return error };
        match std::fs::remove_file(path) {
            Ok(()) => error,
            Err(why) => {
                Error::Refused(format!("{error}\nCannot delete {}: {why}; delete it manually.", path.display()))
            }
        }
    }

    /// Excludes other writers until the result is dropped. The directory is locked, because each edit replaces the file.
    fn lock(&self) -> io::Result<std::fs::File> {
        let directory = std::fs::File::open(self.directory())?;
        directory.lock()?;
        Ok(directory)
    }

    /// Rewrites the file as UTF-8 without a byte order mark.
    pub(super) fn edit(&self, change: impl FnOnce(&str) -> Result<String, String>) -> Result<(), Error> {
        let _lock = self.lock().map_err(|error| self.error(io_error::explain(&error)))?;
        let edited = look(&self.path, FILE_BYTES_MAX).and_then(|before| {
            let text = change(&decode(&before.bytes).map_err(|invalid| invalid.to_string())?)?;
            if text.len() as u64 > FILE_BYTES_MAX {
                return Err(format!("the file would exceed {FILE_BYTES_MAX} bytes; use a second agent"));
            }
            replace(&self.path, &before, text.as_bytes())
        });
        edited.map(drop).map_err(|why| self.error(why))
    }
}

/// The `[[node]]` sections of a file.
fn sections<'a>(document: &'a Document<&str>) -> Result<Vec<&'a Table>, String> {
    match document.get("node") {
        None => Ok(Vec::new()),
        Some(Item::ArrayOfTables(nodes)) => Ok(nodes.iter().collect()),
        Some(_) => Err("the nodes are an inline array; rewrite them as [[node]] sections, or edit the file".into()),
    }
}

pub(super) fn parse(text: &str) -> Result<Document<&str>, String> {
    Document::parse(text).map_err(|error| error.message().to_owned())
}

fn with_section(text: &str, section: &str) -> Result<String, String> {
    sections(&parse(text)?)?;
    let added = format!("{}\n{section}", if text.is_empty() || text.ends_with('\n') { "" } else { "\n" });
    let edited = text.to_owned() + &if text.contains("\r\n") { added.replace('\n', "\r\n") } else { added };
    File::parse(edited.as_bytes()).map(|_| edited)
}

/// Collects the positions of a table's header and values, and those of its subtables.
fn spans(table: &Table, found: &mut Vec<Range<usize>>) {
    found.extend(table.span().filter(|_| !table.is_implicit()).map(|span| span.start..span.start + 1));
    for (_, item) in table {
        match item {
            Item::Table(table) => spans(table, found),
            Item::ArrayOfTables(tables) => tables.iter().for_each(|table| spans(table, found)),
            value => found.extend(value.span()),
        }
    }
}

/// Deletes a node's lines and the blank line before each. Comment lines stay, because they may describe other nodes.
fn without_node(text: &str, node: &NodeSpec) -> Result<String, String> {
    let mut expected = File::parse(text.as_bytes())?;
    let position = expected.nodes.iter().position(|other| other == node).ok_or("the file has changed; try again")?;
    expected.nodes.remove(position);
    let mut deleted = Vec::new();
    spans(sections(&parse(text)?)?[position], &mut deleted);
    let (mut kept, mut end) = (Vec::<&str>::new(), 0);
    let mut follows_blank = false;
    for line in text.split_inclusive('\n') {
        let start = end;
        end += line.len();
        if !deleted.iter().any(|span| span.start < end && start < span.end) {
            kept.push(line);
            follows_blank = line.trim().is_empty();
        } else if std::mem::take(&mut follows_blank) {
            kept.pop();
        }
    }
    let mut edited = kept.concat();
    if expected.nodes.is_empty() && !edited.contains(HEADER.trim_end()) {
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        edited.insert_str(0, &HEADER.replace('\n', newline));
    }
    match File::parse(edited.as_bytes()) == Ok(expected) {
        true => Ok(edited),
        false => Err("the node cannot be removed without changing others; edit the file".into()),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    const NEW: &str = "[[node]]\ntype = 'db'\nid = 'new'\n\n[[node.source]]\nkind = 'redis'\n";
    const TOP: &str = "# Größe\nendpoints   = [ 'a:1', ]  # ours\n";
    const FIRST: &str = "[[ node ]]\n'type'='db'\nid = \"a\"\nlabels.zone = 'x'\n  [[node.source]]\n  kind = 'command'\n\
                         table = 't'\ncommand = '''\n[[node]]\n\n# text\n'''\n[node.source.tls]\nca = 'c'\n";
    const SECOND: &str =
        "\n# About b\n[[node]]\ntype = 'db'\nid = 'b'\nsource = [\n{ kind = 'mysql' },\n]\n# The end\n";

    #[test]
    fn reload_rejects_a_file_that_lost_all_its_nodes() {
        for text in ["", "\n", "# Managed by Ansible\n", TOP] {
            assert!(File::parse_reloaded(text.as_bytes()).unwrap_err().starts_with("no nodes"), "{text:?}");
        }
    }

    #[test]
    fn edits_preserve_other_lines_file_permissions_and_symlinks() {
        for (mark, newline) in [("", "\n"), ("\u{feff}", "\r\n")] {
            let dir = tempfile::tempdir().unwrap();
            let (real, link) = (dir.path().join("real"), dir.path().join("agent.toml"));
            let text = |parts: &[&str]| parts.concat().replace('\n', newline);
            let read = || std::fs::read_to_string(&real).unwrap();
            std::fs::write(&real, mark.to_owned() + text(&[TOP, FIRST, SECOND]).trim_end()).unwrap();
            std::fs::set_permissions(&real, PermissionsExt::from_mode(0o640)).unwrap();
            symlink(&real, &link).unwrap();
            let file = AgentFile::new(&link).unwrap();
            file.append(NEW).unwrap();
            assert!(file.append(NEW).unwrap_err().to_string().contains("duplicate node db/new"));
            assert_eq!(read(), text(&[TOP, FIRST, SECOND, "\n", NEW]));
            file.remove("new").unwrap();
            file.remove("db/a").unwrap();
            assert_eq!(read(), text(&[TOP, SECOND]));
            file.remove("b").unwrap();
            assert_eq!(read(), text(&[HEADER, TOP, "\n# About b\n# The end\n"]));
            assert!(File::parse_reloaded(read().as_bytes()).unwrap().nodes.is_empty());
            assert_eq!(real.metadata().unwrap().permissions().mode() & 0o777, 0o640);
        }
    }

    #[test]
    fn failures_delete_only_new_and_unused_password_files() {
        let dir = tempfile::tempdir().unwrap();
        let file = AgentFile::new(&dir.path().join("agent.toml")).unwrap();
        file.append(&format!("{NEW}password = {{ file = {:?} }}", dir.path().join("used"))).unwrap();
        file.save_password("old", "hush").unwrap();
        for name in ["old", "used", "new"] {
            file.discard_password(file.save_password(name, "hush").unwrap().as_ref(), file.error("failure"));
        }
        std::fs::create_dir(dir.path().join("directory")).unwrap();
        file.save_password("directory", "hush").unwrap_err();
        let mut names: Vec<_> = dir.path().read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        assert_eq!(names, ["agent.toml", "directory", "old", "used"]);
    }

    #[test]
    fn concurrent_additions_are_all_kept() {
        let dir = tempfile::tempdir().unwrap();
        let file = &AgentFile::new(&dir.path().join("state/agent.toml")).unwrap();
        std::thread::scope(|scope| {
            for id in ["a", "b", "c", "d"] {
                scope.spawn(move || file.append(&NEW.replace("new", id)).unwrap());
            }
        });
        assert_eq!(file.list().unwrap().len(), 4);
    }

    #[test]
    fn file_is_not_created_while_another_writer_holds_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let file = AgentFile::new(&dir.path().join("agent.toml")).unwrap();
        std::thread::scope(|scope| {
            let _lock = file.lock().unwrap();
            scope.spawn(|| file.create().unwrap());
            std::thread::sleep(std::time::Duration::from_millis(50));
            assert!(!file.path().exists());
        });
        assert_eq!(std::fs::read_to_string(file.path()).unwrap(), HEADER);
    }

    #[test]
    fn adding_a_node_fails_if_the_config_lists_nodes_in_an_inline_array() {
        assert!(with_section("node = [{ type = 'a', id = 'b' }]", NEW).unwrap_err().contains("inline array"));
    }
}
