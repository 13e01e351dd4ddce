//! Threads by name, supervised: if one that matters dies, the process ends (rule A21).

use super::lifecycle::End;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread::{Builder, JoinHandle};
use tokio::sync::mpsc::UnboundedSender;

/// Stacks count against `ulimit -d` and `-v`.
const SHALLOW_STACK_BYTES: usize = 256 << 10;

/// Starts a thread. A panic in it ends the process.
pub(crate) fn start(
    name: &str,
    end: UnboundedSender<End>,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    start_with(Builder::new(), name, end, work)
}

/// The same with a small stack, for a thread that only makes system calls.
pub(crate) fn start_shallow(
    name: &str,
    end: UnboundedSender<End>,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    start_with(Builder::new().stack_size(SHALLOW_STACK_BYTES), name, end, work)
}

fn start_with(
    builder: Builder,
    name: &str,
    end: UnboundedSender<End>,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    let shown = name.to_owned();
    let supervised = move || {
        crate::process::arenas::register_thread();
        if catch_unwind(AssertUnwindSafe(work)).is_err() {
            // The receiver is closed only when the process is ending already.
            let _ending = end.send(End::Fatal(format!("thread {shown} has panicked")));
        }
    };
    builder.name(format!("ottla-{name}")).spawn(supervised).map_err(|error| {
        let remedy =
            "Raise the limits on threads and memory (`ulimit -u`, `-v` and `-d`; `TasksMax` in systemd).";
        std::io::Error::new(error.kind(), format!("thread {name} cannot start: {error}. {remedy}"))
    })
}
