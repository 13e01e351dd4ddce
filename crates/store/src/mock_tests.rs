//! The behaviour of providers that their documentation or bug reports describe, against a server on the loopback interface.

use crate::{ErrorKind, Settings, Store};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::channel;

const DATE: &str = "Thu, 07 Jan 2027 10:00:00 GMT";

struct Request {
    /// The method and the target.
    line: String,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

/// The status, more header lines, and the body.
type Response = (&'static str, String, Vec<u8>);

fn ok(body: impl Into<Vec<u8>>) -> Response {
    ("200 OK", String::new(), body.into())
}

fn error(status: &'static str, code: &str) -> Response {
    (status, String::new(), format!("<Error><Code>{code}</Code></Error>").into())
}

/// A store of a provider (`s3`, `gs` or `az`) whose requests all go to `respond`.
fn mock(scheme: &str, mut respond: impl FnMut(Request) -> Response + Send + 'static) -> Store {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let serve = move || {
        for mut client in listener.incoming().flatten() {
            let (status, headers, body) = respond(read_request(&client));
            let length = body.len();
            let head = format!(
                "HTTP/1.1 {status}\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n"
            );
            let _closed_early = client.write_all(&[head.as_bytes(), &body].concat());
        }
    };
    std::thread::Builder::new().spawn(serve).unwrap();
    let variables = [
        ("AWS_ENDPOINT_URL", &*endpoint),
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_CHECKSUM_ALGORITHM", "crc64nvme"),
        ("AWS_DISABLE_BULK_DELETE", "false"),
        ("GOOGLE_BASE_URL", &endpoint),
        ("GOOGLE_BEARER_TOKEN", "token"),
        ("AZURE_STORAGE_ENDPOINT", &endpoint),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_TOKEN", "token"),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let settings = Settings { variables, allows_instance_credentials: false };
    Store::new(format!("{scheme}://bucket/p").parse().unwrap(), &settings).unwrap()
}

fn read_request(client: &TcpStream) -> Request {
    let (mut reader, mut head, mut body) = (BufReader::new(client), String::new(), Vec::new());
    while reader.read_line(&mut head).unwrap() > 2 {}
    let fields = head.lines().filter_map(|line| line.split_once(": "));
    let headers: BTreeMap<_, _> =
        fields.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let length = headers.get("content-length").map_or(0, |length| length.parse().unwrap());
    reader.take(length).read_to_end(&mut body).unwrap();
    Request { line: head.lines().next().unwrap().to_owned(), headers, body }
}

/// The only object of a bucket.
#[derive(Default)]
struct Object {
    /// Zero while it does not exist.
    version: u32,
    content: Vec<u8>,
}

impl Object {
    /// `accepted` turns the version into the only `If-Match` that the server accepts.
    fn serve(&mut self, request: Request, accepted: fn(u32) -> String) -> Response {
        let is_put = request.line.starts_with("PUT");
        if is_put {
            let is_stale =
                request.headers.get("if-match").is_some_and(|etag| *etag != accepted(self.version));
            if is_stale || (request.headers.contains_key("if-none-match") && self.version > 0) {
                return error("412 Precondition Failed", "PreconditionFailed");
            }
            (self.version, self.content) = (self.version + 1, request.body);
        }
        let version = self.version;
        let headers =
            format!("ETag: \"{version}\"\r\nx-goog-generation: {version}\r\nLast-Modified: {DATE}\r\n");
        ("200 OK", headers, if is_put { Vec::new() } else { self.content.clone() })
    }
}

#[tokio::test]
async fn conditional_writes_work_with_quoted_or_bare_etags_and_fail_with_their_cause_otherwise() {
    let check = async |accepted: fn(u32) -> String| {
        let mut object = Object::default();
        mock("s3", move |request| object.serve(request, accepted)).require_conditions("probe").await
    };
    assert_eq!(check(|version| format!("\"{version}\"")).await, Ok(()));
    assert_eq!(check(|version| version.to_string()).await, Ok(()));
    let refusal = check(|_| String::new()).await.unwrap_err().to_string();
    assert!(refusal.contains("refuses a conditional write with the object's current ETag"), "{refusal}");
}

#[tokio::test]
async fn an_upload_that_google_or_azure_corrupts_is_repeated_or_fails() {
    for (scheme, corrupted) in [("gs", 1), ("az", 1), ("gs", u32::MAX), ("az", u32::MAX)] {
        let corrupting = || {
            let mut object = Object::default();
            mock(scheme, move |mut request| {
                if request.line.starts_with("PUT") && object.version < corrupted {
                    request.body[0] ^= 1;
                }
                object.serve(request, |version| format!("\"{version}\""))
            })
        };
        let (plain, conditional) = (corrupting(), corrupting());
        let written = plain.put("k", vec!["records".into()]).await;
        let replaced = conditional.replace("k", None, "records".into()).await.map(drop);
        for (store, outcome) in [(plain, written), (conditional, replaced)] {
            let is_intact = store.get("k").await.unwrap().unwrap().0 == "records";
            assert_eq!(
                (outcome.is_ok(), is_intact),
                (corrupted == 1, corrupted == 1),
                "{scheme}: {outcome:?}"
            );
        }
    }
}

/// The listing of a folder on S3 or Azure, with folders and with objects of a size.
fn listing(scheme: &str, folders: &[&str], objects: &[(&str, u64)]) -> Response {
    let folder = |name: &&str| match scheme {
        "az" => format!("<BlobPrefix><Name>{name}/</Name></BlobPrefix>"),
        _ => format!("<CommonPrefixes><Prefix>{name}/</Prefix></CommonPrefixes>"),
    };
    let object = |(name, size): &(&str, u64)| match scheme {
        "az" => format!(
            "<Blob><Name>{name}</Name><Properties><Last-Modified>{DATE}</Last-Modified><Content-Length>{size}</Content-Length><Content-Type/></Properties></Blob>"
        ),
        _ => format!(
            "<Contents><Key>{name}</Key><Size>{size}</Size><LastModified>2027-01-07T10:00:00Z</LastModified></Contents>"
        ),
    };
    let entries = String::from_iter(folders.iter().map(folder).chain(objects.iter().map(object)));
    ok(match scheme {
        "az" => format!("<EnumerationResults><Blobs>{entries}</Blobs></EnumerationResults>"),
        _ => format!("<ListBucketResult>{entries}</ListBucketResult>"),
    })
}

#[tokio::test]
async fn a_folder_whose_objects_are_deleted_is_not_listed() {
    // A versioned bucket has only delete markers there, and a hierarchical namespace only directories.
    for (scheme, left) in [("s3", &[][..]), ("az", &[("p/deleted/0", 0)])] {
        let store = mock(scheme, move |request| match &request.line {
            line if line.contains("delimiter=") => {
                listing(scheme, &["p/deleted", "p/known", "p/unknown"], &[])
            }
            line if line.contains("deleted") => listing(scheme, &[], left),
            line if line.contains("unknown") => listing(scheme, &[], &[("p/unknown/0/object", 1)]),
            _ => error("403 Forbidden", "KnownFolderListed"),
        });
        let found = store.folders_trusting(&BTreeSet::from(["known".to_owned()])).await;
        assert_eq!(found.unwrap(), ["known", "unknown"], "{scheme}");
    }
}

/// The response to the bulk deletion of one key. On S3, `status` is the key's error code, or empty.
fn deletion(scheme: &str, status: &str) -> Response {
    let id = if scheme == "gs" { "<response-batch+0>" } else { "0" };
    match scheme {
        "s3" if status.is_empty() => ok("<DeleteResult><Deleted><Key>p/k</Key></Deleted></DeleteResult>"),
        "s3" => ok(format!(
            "<DeleteResult><Error><Key>p/k</Key><Code>{status}</Code><Message>No</Message></Error></DeleteResult>"
        )),
        _ => (
            "202 Accepted",
            "Content-Type: multipart/mixed; boundary=part\r\n".to_owned(),
            format!("--part\r\nContent-Type: application/http\r\nContent-ID: {id}\r\n\r\nHTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n\r\n--part--\r\n").into(),
        ),
    }
}

#[tokio::test]
async fn a_key_of_a_bulk_deletion_is_retried_or_gets_its_remedy() {
    for (scheme, failure, remedy) in [
        ("s3", "SlowDown", None),
        ("s3", "InternalError", None),
        ("s3", "AccessDenied", Some("Check the credentials")),
        ("gs", "503 Service Unavailable", None),
        ("gs", "429 Too Many Requests", None),
        ("gs", "403 Forbidden", Some("Check the credentials")),
        ("az", "503 The server is busy.", None),
        ("az", "403 This request is not authorized.", Some("Check the credentials")),
        (
            "az",
            "409 This operation is not permitted as the blob is immutable due to a policy.",
            Some("a hold"),
        ),
    ] {
        let ((sender, requests), mut failure) = (channel(), Some(failure));
        let store = mock(scheme, move |_| {
            sender.send(()).unwrap();
            deletion(scheme, failure.take().unwrap_or(if scheme == "s3" { "" } else { "202 Accepted" }))
        });
        let outcome = store.delete(vec!["k".to_owned()]).await.map_err(|error| error.to_string());
        match remedy {
            None => assert_eq!((outcome, requests.try_iter().count()), (Ok(()), 2), "{scheme}"),
            Some(remedy) => assert!(outcome.as_ref().is_err_and(|it| it.contains(remedy)), "{outcome:?}"),
        }
    }
}

#[tokio::test]
async fn a_conflict_that_lasts_is_not_taken_for_a_rival_writer() {
    for (code, remedy) in [("BlobArchived", "Restore the object"), ("BlobImmutableDueToPolicy", "a hold")] {
        let failure = mock("az", move |_| error("409 Conflict", code)).get("k").await.unwrap_err();
        assert!(failure.kind == ErrorKind::Refused && failure.to_string().contains(remedy), "{failure}");
    }
}
