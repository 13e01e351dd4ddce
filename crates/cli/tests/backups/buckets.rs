//! Backups in a bucket of a real S3 server.

use crate::backups::minio::{Minio, SECRET, response};
use crate::backups::node::{Node, Site, finish};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Barrier, Mutex};

const URL: &str = "s3://ottla/prod";
const SLOW_UPLOAD: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n<Error><Code>RequestTimeout</Code></Error>";
const OVERLAP: &[u8] =
    b"HTTP/1.1 409 Conflict\r\nConnection: close\r\n\r\n<Error><Code>OperationAborted</Code></Error>";

fn with_topic<'a>(site: &'a Site, data: &str) -> Node<'a> {
    let node = site.start(data);
    node.ok("topic create t -p 1");
    node.write("t", 0..10, "value");
    node
}

/// The server has a directory for each object.
fn objects(site: &Site) -> BTreeSet<String> {
    let root = site.path("minio/ottla/prod");
    let files = site.files("minio/ottla/prod").into_keys().filter(|file| file.ends_with("xl.meta"));
    files.map(|file| file.parent().unwrap().strip_prefix(&root).unwrap().display().to_string()).collect()
}

/// Holds the next request that begins like this and has a word. The test waits at the barrier once for it, and once to let it pass.
fn hold(minio: &Minio, start: &'static str, word: &'static str) -> Arc<Barrier> {
    let (barrier, is_held) = (Arc::new(Barrier::new(2)), AtomicBool::new(false));
    let own = barrier.clone();
    minio.misbehave(move |head, forward| {
        if head.starts_with(start) && head.contains(word) && !is_held.swap(true, Ordering::Relaxed) {
            own.wait();
            own.wait();
        }
        forward()
    });
    barrier
}

#[test]
#[ignore = "needs MinIO"]
fn generations_share_their_objects_and_are_restored() {
    let site = Site::new();
    let (_minio, old, new) = (Minio::start(&site), with_topic(&site, "old"), site.start("new"));
    old.write("t", 10..40, &"x".repeat(1_000_000));
    old.commit("readers", "t", 7);
    old.says(&format!("backup create {URL} --dry-run"), 0, "nothing was written");
    site.says(&format!("backup list {URL}"), 3, "name the prefix of a backup");
    for generation in 1..=3 {
        old.write("t", 0..1, "later");
        old.says(
            &format!("backup create {URL} --keep 2"),
            0,
            &format!("generation {generation} is complete"),
        );
    }
    let (segments, others): (Vec<_>, Vec<_>) =
        objects(&site).into_iter().partition(|name| name.starts_with("topics/t-0/"));
    let runs = Vec::from_iter(segments.iter().map(|name| name.rsplit('.').nth(1).unwrap()));
    let [first, again, second, third] = runs[..] else { panic!("{segments:?}") };
    assert!(first == again && first != second);
    assert_eq!(
        others,
        [&format!("generation-000002.{second}"), &format!("generation-000003.{third}"), "ottla-backup"]
    );
    site.says(&format!("backup verify {URL}/"), 0, "generations checked: 2; damage: 0");
    new.ok(&format!("backup restore {URL}"));
    new.continues("t", &old.records("t"));
    assert_eq!(new.committed("readers"), old.committed("readers"));
    new.says(&format!("backup create {URL}"), 1, "use another prefix");
    new.says("backup create s3://ottla", 1, "is not a backup, and not empty");
}

#[test]
#[ignore = "needs MinIO"]
fn a_missing_object_is_named_and_copied_again_and_a_missing_index_is_rebuilt() {
    let site = Site::new();
    let (_minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    node.ok(&format!("backup create {URL}"));
    let segment = objects(&site).pop_last().unwrap();
    for name in [&segment, "ottla-backup"] {
        std::fs::remove_dir_all(site.path("minio/ottla/prod").join(name)).unwrap();
    }
    site.says(
        &format!("backup verify {URL}"),
        4,
        &format!("{URL}/{segment} (offsets 0 to 9): it is missing"),
    );
    let warning = "ottla-backup is missing, so the generations 1 are taken from a listing";
    site.says(&format!("backup list {URL}"), 0, warning);
    node.says(&format!("backup create {URL} --dry-run"), 0, warning);
    node.says(&format!("backup restore {URL} --topic t --as u"), 1, "nothing was restored");
    node.says(&format!("backup create {URL} --keep 1"), 0, "is copied again from its start");
    assert!(!site.run(&format!("backup list {URL}")).1.contains("is missing"));
    node.says(&format!("backup restore {URL} --topic t --as u"), 0, "restored generation 2");
    assert_eq!(node.records("u"), node.records("t"));
}

#[test]
#[ignore = "needs MinIO"]
fn a_later_run_fences_an_earlier_one_and_removes_its_objects() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    let barrier = hold(&minio, "PUT", "/generation-");
    let earlier = node.begin(&format!("backup create {URL}"));
    barrier.wait();
    node.write("t", 10..20, "later");
    node.says(&format!("backup create {URL}"), 0, "generation 1 is complete");
    barrier.wait();
    let (exit, said) = finish(earlier, "");
    assert!(exit == 1 && said.contains("has taken over"), "{said}");
    node.ok(&format!("backup restore {URL} --topic t --as u"));
    assert_eq!(node.records("u"), node.records("t"));
    let manifests =
        || Vec::from_iter(objects(&site).into_iter().filter(|it| it.starts_with("generation-000001")));
    let both = manifests();
    node.ok(&format!("backup create {URL} --topic t --full"));
    assert_eq!((both.len(), &manifests()[..]), (2, &both[1..]));
}

#[test]
#[ignore = "needs MinIO"]
fn a_restore_says_that_its_generation_has_been_removed() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    node.ok(&format!("backup create {URL}"));
    let barrier = hold(&minio, "GET", ".log ");
    let restore = node.begin(&format!("backup restore {URL} --topic t --as u"));
    barrier.wait();
    node.ok(&format!("backup create {URL} --full --keep 1"));
    barrier.wait();
    let (exit, said) = finish(restore, "");
    assert!(exit == 3 && said.contains("--keep` has removed generation 1"), "{said}");
}

#[test]
#[ignore = "needs MinIO"]
fn a_run_succeeds_if_the_first_response_to_each_write_is_lost() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    for lost in [Vec::new(), response("503 Slow Down"), SLOW_UPLOAD.to_vec(), OVERLAP.to_vec()] {
        let seen = Mutex::new(BTreeSet::new());
        minio.misbehave(move |head, forward| {
            let own = head
                .lines()
                .filter(|line| line.starts_with("PUT") || line.starts_with("x-amz-content-sha256"));
            let (real, is_first) = (forward(), seen.lock().unwrap().insert(String::from_iter(own)));
            if head.starts_with("PUT") && is_first { lost.clone() } else { real }
        });
        node.ok(&format!("backup create {URL} --full"));
    }
    site.says(&format!("backup verify {URL}"), 0, "generations checked: 4; damage: 0");
}

#[test]
#[ignore = "needs MinIO"]
fn every_request_outlasts_a_broken_response() {
    let site = Site::new();
    let (minio, node, is_broken) = (Minio::start(&site), with_topic(&site, "data"), AtomicBool::new(false));
    minio.misbehave(move |_, forward| {
        if is_broken.fetch_not(Ordering::Relaxed) { forward() } else { b"garbage\r\n\r\n".to_vec() }
    });
    for _ in 0..2 {
        node.ok(&format!("backup create {URL} --topic t --full --keep 1"));
    }
    minio.heal();
    assert_eq!(objects(&site).len(), 3);
}

#[test]
#[ignore = "needs MinIO"]
fn an_offset_that_changes_on_its_way_is_not_restored() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    node.ok(&format!("backup create {URL} --topic t"));
    // The first download is that of the check.
    for (damaged, exit) in [(1..usize::MAX, 1), (1..2, 0)] {
        let downloads = AtomicUsize::new(0);
        minio.misbehave(move |head, forward| {
            let mut real = forward();
            if head.contains(".log ") && damaged.contains(&downloads.fetch_add(1, Ordering::Relaxed)) {
                let body = real.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap() + 4;
                real[body + 6] ^= 1;
            }
            real
        });
        node.says(
            &format!("backup restore {URL} --topic t --as u"),
            exit,
            if exit == 0 { "" } else { "its checksum is wrong" },
        );
    }
    assert_eq!(node.records("u"), node.records("t"));
}

#[test]
#[ignore = "needs MinIO"]
fn a_run_whose_probe_is_deleted_does_not_blame_the_store() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    // The digest of the write that has to be refused.
    let barrier = hold(&minio, "PUT", "x-amz-content-sha256: a03f2386ae06b211");
    let earlier = node.begin(&format!("backup create {URL}"));
    barrier.wait();
    node.ok(&format!("backup create {URL}"));
    barrier.wait();
    let (exit, said) = finish(earlier, "");
    assert!(exit == 1 && said.contains("has taken over"), "{said}");
}

#[test]
#[ignore = "needs MinIO"]
fn a_store_that_ignores_conditions_or_loses_objects_gets_no_generation() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    minio.misbehave(|_, forward| {
        Some(forward()).filter(|real| !real.starts_with(b"HTTP/1.1 412")).unwrap_or(response("200 OK"))
    });
    node.says(&format!("backup create {URL}"), 1, "does not enforce conditional writes");
    minio.misbehave(|head, forward| {
        if head.starts_with("PUT") && head.contains(".log ") { response("200 OK") } else { forward() }
    });
    node.says(&format!("backup create {URL}"), 1, "has gone or changed during the run");
    minio.heal();
    node.says(&format!("backup create {URL}"), 0, "generation 1 is complete");
    site.says(&format!("backup verify {URL}"), 0, "damage: 0");
}

#[test]
#[ignore = "needs MinIO"]
fn a_failing_store_is_not_taken_for_damage() {
    let site = Site::new();
    let (minio, node) = (Minio::start(&site), with_topic(&site, "data"));
    node.ok(&format!("backup create {URL} --topic t"));
    node.ok(&format!("backup create {URL}"));
    // `--keep` would remove a generation of another selection if its manifest were damaged.
    minio.misbehave(
        |head, forward| {
            if head.contains("/generation-000001") { response("403 Forbidden") } else { forward() }
        },
    );
    node.says(&format!("backup create {URL} --keep 1"), 1, "403 Forbidden. Check the credentials");
    minio.misbehave(
        |head, forward| if head.contains(".log ") { response("503 Slow Down") } else { forward() },
    );
    let said = site.says(&format!("backup verify {URL}"), 4, "Check the store and its endpoint");
    assert!(!said.contains("damage"), "{said}");
    minio.heal();
    site.says(&format!("backup verify {URL}"), 0, "generations checked: 2; damage: 0");
}

#[test]
#[ignore = "needs MinIO"]
fn wrong_settings_have_remedies_and_show_no_credentials() {
    let site = Site::new();
    let _minio = Minio::start(&site);
    site.says("backup list s3://missing/prod", 3, "Create the bucket");
    assert!(
        !site
            .says(&format!("backup list s3://test:{SECRET}@ottla"), 2, "no valid bucket name")
            .contains(SECRET)
    );
    site.export("AWS_SECRET_ACCESS_KEY", "another-secret");
    assert!(!site.says(&format!("backup list {URL}"), 1, "SignatureDoesNotMatch").contains("another-secret"));
}

/// The relay stands in for the instance metadata service.
#[test]
#[ignore = "needs MinIO"]
fn instance_credentials_are_requested_only_with_their_flag() {
    let site = Site::new();
    let (minio, requests) = (Minio::start(&site), Arc::new(Mutex::new(String::new())));
    let seen = requests.clone();
    minio.misbehave(move |head, _| {
        seen.lock().unwrap().push_str(head);
        response("403 Forbidden")
    });
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        site.export(name, "");
    }
    site.says(&format!("backup list {URL}"), 1, "there are no credentials");
    assert_eq!(*requests.lock().unwrap(), "");
    site.says(&format!("backup list {URL} --instance-credentials"), 1, "403");
    assert!(requests.lock().unwrap().starts_with("PUT /latest/api/token"));
    site.says("backup list directory --instance-credentials", 2, "is for buckets");
}

#[test]
fn a_file_url_names_a_directory() {
    let site = Site::new();
    with_topic(&site, "data").ok(&format!("backup create file://{}", site.path("a%20b").display()));
    assert!(site.path("a b/generation-000001").exists());
}
