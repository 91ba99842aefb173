//! Entry point of helper subprocesses, which re-execute the current program.

use crate::collect::disk_space::SpaceReader;
use crate::collect::reader::{HostReader, ProcessReader};
use crate::process::ProcessInspector;
use crate::shared_file::FileHelper;
use crate::subprocess;
use crate::subprocess::{Kind, Program};
use crate::tail::Follower;

/// Returns the current executable, for spawning the helper processes that read host data and shared files.
///
/// Call this first in `main`. A helper runs the same executable and exits inside this function.
pub fn this_program() -> Program {
    if let Some(kind) = subprocess::kind_of_this_process() {
        let kinds = [
            (HostReader::NAME, subprocess::serve::<HostReader> as fn() -> bool),
            (ProcessReader::NAME, subprocess::serve::<ProcessReader>),
            (SpaceReader::NAME, subprocess::serve::<SpaceReader>),
            (FileHelper::NAME, subprocess::serve::<FileHelper>),
            (ProcessInspector::NAME, subprocess::serve::<ProcessInspector>),
            (Follower::NAME, subprocess::serve::<Follower>),
        ];
        let serve = kinds.iter().find(|(name, _)| kind == *name).map(|(_, serve)| *serve);
        std::process::exit(i32::from(!serve.is_some_and(|serve| serve())));
    }
    Program::of_this_process()
}
