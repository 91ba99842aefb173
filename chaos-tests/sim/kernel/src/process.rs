//! Groups of threads that are paused and killed together.

use std::sync::Arc;

use crate::caller::Caller;
use crate::host::Host;

/// A simulated process. All processes share the program's statics and its working directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process(pub(crate) usize);

impl Process {
    /// Starts a process on `host`. It ends, with all its threads, when `main` returns.
    pub fn spawn(name: &str, host: Host, main: impl FnOnce() + Send + 'static) -> Self {
        let child = Caller::expect().kernel().add_process(name, host);

        // A new thread belongs to the process of its creator.
        let parent = child.adopt_current_thread();
        std::thread::spawn(move || {
            main();
            Caller::expect().kernel().kill(child);
        });
        parent.adopt_current_thread();
        child
    }

    /// Returns the thread's previous process.
    fn adopt_current_thread(self) -> Self {
        std::mem::replace(&mut Caller::expect().kernel().scheduler.current().process, self)
    }

    /// The calling thread's process, or `None` outside a simulation.
    pub fn current() -> Option<Self> {
        Some(Caller::enter()?.kernel().current_process())
    }

    /// The name that it was started with.
    pub fn name(self) -> Arc<str> {
        Arc::clone(&Caller::expect().kernel().processes[self.0].name)
    }

    /// Whether it has neither ended nor been killed.
    pub fn is_alive(self) -> bool {
        Caller::expect().kernel().processes[self.0].is_alive
    }

    /// Ends another process like `SIGKILL`. Its host closes its connections.
    pub fn kill(self) {
        assert_ne!(Some(self), Self::current(), "a process ends by returning");
        Caller::expect().kernel().kill(self);
    }

    /// Suspends another process like `SIGSTOP`. Its host still accepts connections and data for it.
    pub fn pause(self) {
        assert_ne!(Some(self), Self::current(), "a process cannot pause itself");
        Caller::expect().kernel().scheduler.pause(self);
    }

    /// Continues a paused process.
    pub fn resume(self) {
        Caller::expect().kernel().scheduler.resume(self);
    }
}
