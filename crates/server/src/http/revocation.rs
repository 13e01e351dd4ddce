//! Ends the responses that stream records, such as a live view or a continuous query, when their user is deleted.

use super::State;
use super::connections::{Answer, Payload};
use broker::{Caller, Principal};
use jobs::protocol::Event;
use std::time::Duration;
use tokio::sync::mpsc::channel;

/// How often the user of a stream without data is looked up.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The format of a stream, which decides how it reports its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamFormat {
    /// The browser connects again, and that request is refused.
    Events,
    /// The last line is an error.
    SqlLines,
}

/// Whether a user has a password, and so can be deleted. Look it up before the work of a request begins.
pub(super) fn has_password(node: &State, caller: &Caller) -> bool {
    caller.principal != Principal::ANONYMOUS
        && !State::proofs(&node.view(), &caller.principal.name).is_empty()
}

/// The same response, but a stream ends before its first part after the user has lost its password.
pub(super) fn until_deleted(answer: Answer, node: State, caller: Caller, format: StreamFormat) -> Answer {
    answer.map(|payload| {
        let Payload::Stream(mut source) = payload else { return payload };
        let (sender, receiver) = channel(1);
        tokio::spawn(async move {
            let mut is_within_line = false;
            loop {
                let part = tokio::select! {
                    part = source.recv() => match part {
                        Some(part) => part,
                        None => return,
                    },
                    () = sender.closed() => return,
                    () = tokio::time::sleep(CHECK_INTERVAL) => bytes::Bytes::new(),
                };
                if !has_password(&node, &caller) {
                    break;
                }
                if !part.is_empty() {
                    is_within_line = !part.ends_with(b"\n");
                    let _gone = sender.send(part).await;
                }
            }
            drop(source);
            if format == StreamFormat::SqlLines {
                let error = Event::error(format!("{} was deleted", caller.principal)).to_line();
                let line_end: &[u8] = if is_within_line { b"\n" } else { b"" };
                let _gone = sender.send([line_end, error.as_bytes()].concat().into()).await;
            }
        });
        Payload::Stream(receiver)
    })
}
