//! Helper subprocesses for calls that can block forever, such as I/O on a hung mount.
//!
//! A thread in such a call cannot be killed and keeps its process from exiting, which ties up the process's ports, its
//! locks and anything waiting for it. A `Helper` therefore sends requests, one at a time, to a child running the same
//! executable. An unresponsive child is abandoned, and no further request of its kind is sent until it exits.
//!
//! Callers implement `Kind` to define requests and their handler; `dispatch` lists the implementations. A child
//! receives only its arguments, environment and working directory from the parent.

mod child;
mod frame;
mod kind;

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::time::timeout;

use self::child::Child;
pub(crate) use self::child::serve;
pub(crate) use self::frame::as_bytes;
use self::kind::ARGUMENT;
pub(crate) use self::kind::Kind;

/// How long to wait for a killed child to exit.
const END_PAUSE: Duration = Duration::from_millis(100);

/// An executable that can run as a helper process.
#[derive(Debug, Clone)]
pub struct Program {
    path: PathBuf,
}

impl Program {
    /// The current executable. Its `main` must have called [`kind_of_this_process`].
    pub(crate) fn of_this_process() -> Self {
        let named = std::env::current_exe().ok();
        // The executable may have been upgraded or deleted since startup.
        let own = Path::new("/proc/self/exe");
        let is_same = |path: &PathBuf| same_file(path, own) || !own.exists();
        Self { path: named.filter(is_same).unwrap_or_else(|| own.to_owned()) }
    }

    /// The executable at `path`, which must call [`crate::this_program`] at the start of `main`.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }
}

#[cfg(unix)]
fn same_file(a: &Path, b: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let file = |path: &Path| std::fs::metadata(path).ok().map(|metadata| (metadata.dev(), metadata.ino()));
    file(a).is_some_and(|a| Some(a) == file(b))
}

#[cfg(not(unix))]
fn same_file(_a: &Path, _b: &Path) -> bool {
    true
}

/// The helper type that this process was started as, if any.
pub(crate) fn kind_of_this_process() -> Option<OsString> {
    let mut args = std::env::args_os().skip(1);
    args.next().filter(|first| first == OsStr::new(ARGUMENT)).and(args.next())
}

/// Why a helper did not respond.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum HelperError {
    /// The child has been blocked since this request time.
    Hangs { since: SystemTime },
    /// The child could not be started or reached.
    Fails(String),
}

impl fmt::Display for HelperError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Print a timestamp rather than a duration, so that the message stays identical while the fault lasts.
            Self::Hangs { since } => write!(f, "no response since {}", humantime::format_rfc3339_seconds(*since)),
            Self::Fails(why) => write!(f, "no response: {why}"),
        }
    }
}

/// Sends requests to a helper process, one at a time.
#[derive(Debug)]
pub(crate) struct Helper<K> {
    program: Program,
    child: Option<Child>,
    /// The time of the unanswered request. If it is set between calls, `child` is hung and being killed.
    asked: Option<SystemTime>,
    kind: PhantomData<fn() -> K>,
}

impl<K: Kind> Helper<K> {
    /// The child is spawned on the first request.
    pub(crate) fn new(program: &Program) -> Self {
        Self { program: program.clone(), child: None, asked: None, kind: PhantomData }
    }

    /// Sends a request. After a timeout or cancellation the child is killed, and until it exits all requests fail
    /// immediately with `HelperError::Hangs`.
    pub(crate) async fn ask(&mut self, question: &K::Question, limit: Duration) -> Result<K::Answer, HelperError> {
        if let Some(since) = self.hangs() {
            return Err(HelperError::Hangs { since });
        }
        let since = SystemTime::now();
        self.asked = Some(since);
        let asked = async {
            let child = match &mut self.child {
                Some(child) => child,
                none => none.insert(Child::start(&self.program.path, K::NAME)?),
            };
            child.ask(question).await
        };
        match timeout(limit, asked).await {
            Ok(Ok(answer)) => {
                self.asked = None;
                Ok(answer)
            }
            Ok(Err(why)) => {
                (self.child, self.asked) = (None, None);
                Err(HelperError::Fails(why))
            }
            Err(_) => {
                let ended = match &mut self.child {
                    Some(child) => child.end_within(END_PAUSE).await,
                    None => true,
                };
                if ended {
                    (self.child, self.asked) = (None, None);
                }
                Err(HelperError::Hangs { since })
            }
        }
    }

    /// The start of the current hang. `None` if there is none or the hung child has exited.
    pub(crate) fn hangs(&mut self) -> Option<SystemTime> {
        let since = self.asked?;
        if self.child.as_mut().is_none_or(Child::kill_and_poll) {
            (self.child, self.asked) = (None, None);
            return None;
        }
        Some(since)
    }
}
