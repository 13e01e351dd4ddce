//! `POST /sql`: the body is a script, and the response has the events of its worker as JSON lines.

use crate::http::connections::{Answer, Payload, Refused, body, plain, typed};
use crate::http::{HttpState, Phase};
use crate::sql::{Scripts, run_script};
use broker::Caller;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use jobs::protocol::{Event, Request};
use std::sync::{Arc, PoisonError};

const SCRIPT_BYTES_MAX: usize = 4 << 20;
const JSON_LINES: &str = "application/x-ndjson";

fn refusal(status: StatusCode, message: String) -> Answer {
    typed(status, JSON_LINES, Event::error(message).to_line())
}

pub(super) async fn request(head: &Parts, incoming: Incoming) -> Result<Request, Refused> {
    if head.method != Method::POST {
        return Err(Box::new(plain(StatusCode::METHOD_NOT_ALLOWED, "POST a SQL script here\n")));
    }
    let invalid = |message| Box::new(refusal(StatusCode::BAD_REQUEST, message));
    let sql = input::text::decode_keeping_line_ends(&body(incoming, SCRIPT_BYTES_MAX).await?)
        .map_err(|error| invalid(error.to_string()))?;
    let mut request = Request { sql, ..Request::default() };
    for flag in head.uri.query().unwrap_or_default().split('&').filter(|flag| !flag.is_empty()) {
        match flag.strip_suffix("=true").unwrap_or(flag) {
            "follow" => request.follow = true,
            "wait" => request.wait = true,
            "rebuild" => request.rebuild = true,
            _ => {
                return Err(invalid(format!(
                    "the parameter {flag} is unknown: expected follow, wait or rebuild"
                )));
            }
        }
    }
    Ok(request)
}

pub(super) async fn answer(
    http: &Arc<HttpState>,
    scripts: &Scripts,
    caller: &Caller,
    request: Request,
) -> Answer {
    let is_ready = *http.phase.lock().unwrap_or_else(PoisonError::into_inner) == Phase::Ready;
    let started = match http.sql_node().filter(|_| is_ready) {
        Some(node) => run_script(&node, scripts, caller, request).await,
        None => Err("the node is not ready".to_owned()),
    };
    let mut answer = match started {
        Ok(lines) => typed(StatusCode::OK, JSON_LINES, "").map(|_| Payload::Stream(lines)),
        Err(cause) => refusal(StatusCode::SERVICE_UNAVAILABLE, cause),
    };
    answer.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer
}
