//! Sends the requests for the objects of a tier.

use crate::error::Outcome;
use bytes::Bytes;
use store::Store;
use tier::{Answer, Failure, FailureKind, Request};

/// The checked answer, or what is wrong with the object. A second download confirms that, since the network may have caused it.
pub async fn ask(store: &Store, request: &Request) -> Outcome<Result<Answer, Failure>> {
    let attempt = async || Outcome::Ok(request.finish(Ok(store.apply(request.operation()).await?)));
    match attempt().await? {
        Ok(Answer::Blocks(blocks)) if blocks.iter().any(Result::is_err) => attempt().await,
        Err(_) => attempt().await,
        answer => Ok(answer),
    }
}

/// The batches in an answer, or what is wrong with the object.
pub fn batches_of(answer: Result<Answer, Failure>) -> Result<Bytes, String> {
    let batches = match answer {
        Ok(Answer::Object(object)) => Some(object.batches),
        Ok(Answer::Blocks(mut blocks)) => blocks.pop().and_then(Result::ok),
        Err(failure) if failure.kind == FailureKind::Missing => return Err("it is missing".to_owned()),
        _ => None,
    };
    batches.ok_or_else(|| "it is corrupt".to_owned())
}

/// The batches of a data object or of one block, or what is wrong with it.
pub(crate) async fn download(store: &Store, request: &Request) -> Outcome<Result<Bytes, String>> {
    ask(store, request).await.map(batches_of)
}
