//! The files in `agent.d`, beside `agent.toml`, which declare further nodes.
//!
//! Each belongs to another package or team, so an invalid one keeps its earlier nodes, and holds up no other file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use unum_host::{Program, SharedFile, Stamp};

use super::manifest::{File, NodeSpec, warn_of_readers};
use super::warnings;

#[derive(Debug, Default)]
pub(super) struct DropIns {
    files: BTreeMap<PathBuf, DropIn>,
    listing_error: Option<String>,
}

#[derive(Debug, Default)]
struct DropIn {
    stamp: Option<Stamp>,
    /// Those of the last valid contents.
    nodes: Vec<NodeSpec>,
    error: Option<String>,
}

/// The nodes of all files.
pub(super) struct Merged {
    pub(super) nodes: Vec<NodeSpec>,
    /// Why files are not in effect.
    pub(super) problems: Vec<String>,
}

impl DropIns {
    /// Reads the files that have changed in the directory of `main`. Returns whether their nodes have.
    pub(super) async fn refresh(&mut self, main: &mut SharedFile, program: &Program) -> bool {
        let directory = main.path().with_extension("d");
        let listed = main.list(&directory, "toml").await;
        self.listing_error = listed.as_ref().err().cloned();
        let Ok(paths) = listed else { return false };

        let mut has_changed = self.files.extract_if(.., |path, _| !paths.contains(path)).count() > 0;
        for path in paths {
            let file = self.files.entry(path.clone()).or_default();
            has_changed |= file.refresh(&path, main, program).await;
        }
        has_changed
    }

    /// Whether a file declares a node with this one's name.
    pub(super) fn defines(&self, node: &NodeSpec) -> bool {
        self.files.values().flat_map(|file| &file.nodes).any(|other| name_of(node) == name_of(other))
    }

    /// Adds the files' nodes to those of the main file. Of two with the same name, the first counts.
    pub(super) fn merge(&self, own: &[NodeSpec]) -> Merged {
        let mut merged = Merged { nodes: own.to_vec(), problems: Vec::from_iter(self.listing_error.clone()) };
        let mut names = BTreeSet::from_iter(own.iter().map(name_of));
        for (path, file) in &self.files {
            merged.problems.extend(file.error.clone());
            for node in &file.nodes {
                if !names.insert(name_of(node)) {
                    let (path, name) = (path.display(), format!("{}/{}", node.node_type, node.id));
                    merged.problems.push(format!("{path}: another file declares the node {name}; give it a unique id"));
                } else {
                    merged.nodes.push(node.clone());
                }
            }
        }
        merged
    }
}

impl DropIn {
    /// Returns whether the nodes have changed.
    async fn refresh(&mut self, path: &Path, reader: &mut SharedFile, program: &Program) -> bool {
        let contents = match reader.read_at(path, self.stamp).await {
            Ok(Some(contents)) => contents,
            Ok(None) => return false,
            Err(why) => {
                (self.stamp, self.error) = (None, Some(why));
                return false;
            }
        };
        self.stamp = Some(contents.stamp);
        warn_of_readers(path, &contents.bytes);

        let parsed = parse(&contents.bytes, program).map_err(|why| format!("{}: {why}", path.display()));
        self.error = parsed.as_ref().err().cloned();
        let Ok(nodes) = parsed else { return false };
        nodes.iter().flat_map(warnings::of_node).for_each(|warning| tracing::warn!("{warning}"));
        std::mem::replace(&mut self.nodes, nodes) != self.nodes
    }
}

fn parse(text: &[u8], program: &Program) -> Result<Vec<NodeSpec>, String> {
    let File { endpoints, state_dir, config_keys, nodes } = File::parse(text)?;
    if !endpoints.is_empty() || state_dir.is_some() || config_keys.is_some() {
        return Err(
            "it may have only [[node]] sections; move endpoints, state_dir and config_keys to the main file".into()
        );
    }
    // A failed template must not retire the nodes.
    if nodes.is_empty() {
        return Err("no nodes are defined; restore the file, or delete it".into());
    }
    for node in &nodes {
        node.numbered(Some(program))?;
    }
    Ok(nodes)
}

fn name_of(node: &NodeSpec) -> (&str, &str) {
    (&node.node_type, &node.id)
}
