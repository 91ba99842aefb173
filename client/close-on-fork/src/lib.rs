//! Closes chosen sockets in the child of a `fork` that is not followed by `exec`.
//!
//! The cluster notices a crash when the node's connection closes, and a connection closes with its last descriptor.

#![cfg(unix)]

use std::collections::BTreeMap;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::sync::{Mutex, Once, PoisonError};

/// The device and inode of a socket.
type Identity = (libc::dev_t, libc::ino_t);

/// Entries outlive their sockets, so a descriptor counts only while it has the same identity.
static SOCKETS: Mutex<BTreeMap<RawFd, Identity>> = Mutex::new(BTreeMap::new());

/// Makes future children of this process let go of `socket`.
pub fn register(socket: BorrowedFd<'_>) {
    static HANDLER: Once = Once::new();
    // SAFETY: The handler neither blocks nor allocates, and calls only async-signal-safe functions. The call fails only
    // without memory, and children then keep the sockets.
    HANDLER.call_once(|| _ = unsafe { libc::pthread_atfork(None, None, Some(in_child)) });

    let fd = socket.as_raw_fd();
    SOCKETS.lock().unwrap_or_else(PoisonError::into_inner).extend(identity(fd).map(|identity| (fd, identity)));
}

fn identity(fd: RawFd) -> Option<Identity> {
    let mut status = MaybeUninit::uninit();
    // SAFETY: The pointer is valid for a `stat`, which the call initializes if it succeeds.
    let status = unsafe { (libc::fstat(fd, status.as_mut_ptr()) == 0).then(|| status.assume_init()) }?;
    Some((status.st_dev, status.st_ino))
}

/// Puts an unconnected socket in the place of each, because its owner in the child may still close the descriptor.
extern "C" fn in_child() {
    // The thread that holds the lock does not exist in the child.
    let Ok(sockets) = SOCKETS.try_lock() else { return };
    for (&fd, _) in sockets.iter().filter(|(fd, registered)| identity(**fd) == Some(**registered)) {
        // SAFETY: These calls access no memory, and `fd` stays open. If the first fails, the others change nothing.
        unsafe {
            let unconnected = libc::socket(libc::AF_UNIX, libc::SOCK_STREAM, 0);
            libc::dup2(unconnected, fd);
            libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC);
            libc::close(unconnected);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::fd::AsFd;
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use super::*;

    #[test]
    fn child_keeps_only_the_sockets_that_are_not_registered() {
        let ((registered, mut its_peer), (reused, _)) = (UnixStream::pair().unwrap(), UnixStream::pair().unwrap());
        let (mut other, mut other_peer) = UnixStream::pair().unwrap();
        register(registered.as_fd());
        register(reused.as_fd());
        // SAFETY: Both descriptors are open.
        assert_ne!(unsafe { libc::dup2(other.as_raw_fd(), reused.as_raw_fd()) }, -1);

        // SAFETY: The child calls only async-signal-safe functions.
        let child = unsafe { libc::fork() };
        if child == 0 {
            let mut byte = [0];
            let echoed = other.read_exact(&mut byte).and_then(|()| (&reused).write_all(&byte));
            // SAFETY: The call has no preconditions.
            unsafe { libc::_exit(echoed.is_err().into()) }
        }

        drop(registered);
        for peer in [&its_peer, &other_peer] {
            peer.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        }
        let mut byte = [0];
        let closed = its_peer.read(&mut byte);
        other_peer.write_all(b"x").unwrap();
        assert_eq!(closed.unwrap(), 0);
        other_peer.read_exact(&mut byte).unwrap();
        assert_eq!(&byte, b"x");
        // SAFETY: A null pointer asks for no status.
        assert_eq!(unsafe { libc::waitpid(child, std::ptr::null_mut(), 0) }, child);
    }
}
