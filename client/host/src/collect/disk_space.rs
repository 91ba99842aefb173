//! Non-blocking collection of disk space per mount.
//!
//! Each mount has at most one request in flight, in a helper subprocess. An unresponsive helper is abandoned, and its
//! mount is skipped until it exits.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::mounts::{Mount, Space};
use super::platform::measure_space;
use crate::subprocess::{Helper, HelperError, Kind, Program};

/// How long one mount may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for one round over all mounts. The next round starts with the mounts that were not reached.
const ROUND_LIMIT: Duration = Duration::from_secs(2);

/// The maximum number of hung mounts, each of which ties up a child process. Beyond it, no further mounts are probed.
const HANGING_MAX: usize = 64;

/// A mount and its disk usage, if that could be read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MountSpace {
    pub(super) mount: Mount,
    pub(super) space: Option<Space>,
}

/// Probes the disk usage of mounts through helper processes.
#[derive(Debug)]
pub(super) struct Spaces {
    program: Program,
    /// The helper that is not stuck on any mount.
    helper: Helper<SpaceReader>,
    hanging: HashMap<PathBuf, Helper<SpaceReader>>,
    /// The mount that the next round begins with.
    next: Option<PathBuf>,
}

#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) spaces: Vec<MountSpace>,
    /// Messages about mounts that failed or hung, with the time at which each hang began.
    pub(super) unread: Vec<String>,
}

impl Spaces {
    pub(super) fn new(program: &Program) -> Self {
        Self { program: program.clone(), helper: Helper::new(program), hanging: HashMap::new(), next: None }
    }

    /// Probes every mount that is not hung. Omits mounts that have disappeared or are not visible.
    pub(super) async fn ask(&mut self, mounts: Vec<Mount>) -> Round {
        let deadline = Instant::now() + ROUND_LIMIT;
        self.hanging.retain(|_, helper| helper.hangs().is_some());
        let first = self.next.take().and_then(|next| mounts.iter().position(|mount| mount.path == next)).unwrap_or(0);
        let mut round = Round::default();
        for mount in mounts[first..].iter().chain(&mounts[..first]) {
            let answer = match self.hanging.get_mut(&mount.path).and_then(Helper::hangs) {
                Some(since) => Err(HelperError::Hangs { since }),
                None if Instant::now() >= deadline || self.hanging.len() >= HANGING_MAX => {
                    self.next.get_or_insert_with(|| mount.path.clone());
                    continue;
                }
                None => self.query_mount(mount).await,
            };
            let space = match answer {
                Ok(SpaceResponse::Space(space)) => Some(space),
                Ok(SpaceResponse::NotThere) => continue,
                Ok(SpaceResponse::Denied) => None,
                Ok(SpaceResponse::Fails(why)) => {
                    round.unread.push(mount_error(mount, why));
                    None
                }
                Err(silence) => {
                    round.unread.push(mount_error(mount, silence));
                    None
                }
            };
            round.spaces.push(MountSpace { mount: mount.clone(), space });
        }
        round.spaces.sort_by(|a, b| a.mount.name.cmp(&b.mount.name));
        round.unread.sort();
        round
    }

    async fn query_mount(&mut self, mount: &Mount) -> Result<SpaceResponse, HelperError> {
        let question = SpaceRequest { path: mount.path.clone(), device: mount.device };
        let answer = self.helper.ask(&question, RESPONSE_TIMEOUT).await;
        if self.helper.hangs().is_some() {
            let helper = std::mem::replace(&mut self.helper, Helper::new(&self.program));
            self.hanging.insert(mount.path.clone(), helper);
        }
        answer
    }
}

fn mount_error(mount: &Mount, why: impl std::fmt::Display) -> String {
    format!("disk {} on {} ({}): {why}", mount.name, mount.path.display(), mount.file_system)
}

/// The helper process that reads a mount's disk usage.
#[derive(Debug)]
pub(crate) struct SpaceReader;

/// A mount point and its expected device, which detects another mount shadowing it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SpaceRequest {
    path: PathBuf,
    device: Option<(u32, u32)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum SpaceResponse {
    Space(Space),
    /// The mount has no capacity or is not visible to this process.
    NotThere,
    /// The mount belongs to another user.
    Denied,
    Fails(String),
}

impl Kind for SpaceReader {
    const NAME: &'static str = "space";
    type Question = SpaceRequest;
    type Answer = SpaceResponse;

    fn start() -> Self {
        Self
    }

    fn answer(&mut self, SpaceRequest { path, device }: SpaceRequest) -> SpaceResponse {
        match measure_space(&path, device) {
            Ok(Some(space)) => SpaceResponse::Space(space),
            Ok(None) => SpaceResponse::NotThere,
            Err(error) => match error.kind() {
                std::io::ErrorKind::NotFound | std::io::ErrorKind::NotADirectory => SpaceResponse::NotThere,
                std::io::ErrorKind::PermissionDenied => SpaceResponse::Denied,
                _ => SpaceResponse::Fails(error.to_string()),
            },
        }
    }
}
