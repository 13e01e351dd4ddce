//! Ends the responses that stream records, such as a live view or a continuous query, when their login ends.

use crate::http::connections::{Answer, Payload};
use jobs::protocol::Event;
use std::time::Duration;
use tokio::sync::mpsc::channel;

/// How often the login of a stream without data is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const ENDED: &str = "The login has ended: the user has logged out or was deleted, or its password or token is no longer valid";

/// The format of a stream, which decides how it reports its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamFormat {
    /// The browser connects again, and that request is refused.
    Events,
    /// The last line is an error.
    SqlLines,
}

/// The same response, but a stream ends instead of sending a part for which `is_logged_in` is false.
pub(super) fn while_logged_in(
    answer: Answer,
    format: StreamFormat,
    is_logged_in: impl Fn() -> bool + Send + 'static,
) -> Answer {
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
                if !is_logged_in() {
                    break;
                }
                if !part.is_empty() {
                    is_within_line = !part.ends_with(b"\n");
                    let _gone = sender.send(part).await;
                }
            }
            drop(source);
            if format == StreamFormat::SqlLines {
                let error = Event::error(ENDED.to_owned()).to_line();
                let line_end: &[u8] = if is_within_line { b"\n" } else { b"" };
                let _gone = sender.send([line_end, error.as_bytes()].concat().into()).await;
            }
        });
        Payload::Stream(receiver)
    })
}
