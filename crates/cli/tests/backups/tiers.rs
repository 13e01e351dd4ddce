//! Tiered topics in a directory and in a bucket of a real S3 server.

use crate::backups::minio::{Minio, SECRET, response};
use crate::backups::node::{Node, Site, eventually, finish};
use std::io::{BufRead as _, BufReader};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

const URL: &str = "s3://ottla/tier";
pub(super) const FAST: &str =
    "--set remote.log.manager.task.interval.ms=100 --set ottla.remote.upload.interval.ms=200";
const TIERED: &str =
    "--config remote.storage.enable=true --config local.retention.ms=100 --config segment.ms=100";

pub(super) fn described(node: &Node<'_>) -> serde_json::Value {
    let all: serde_json::Value = serde_json::from_str(&node.ok("topic describe t --output json")).unwrap();
    all[0]["partitions"][0]["tier"].clone()
}

/// Runs the command of a finding that saves a directory as the topic `NEW`.
pub(super) fn import_as_advised(site: &Site, node: &Node<'_>, said: &str) {
    let command = said.split('`').find(|part| part.ends_with("--as NEW")).unwrap();
    let (copy, import) = command.split_once("ottla storage").unwrap();
    let mut shell = std::process::Command::new("sh");
    assert!(
        shell.args(["-c", &format!("{copy} true")]).current_dir(site.path("")).status().unwrap().success()
    );
    node.ok(&format!("storage{}", import.replace('\'', "")));
}

/// Its folder in the store of `ottla dev`.
pub(super) fn only_partition(site: &Site) -> std::path::PathBuf {
    let mut folder = site.path("data/tier");
    for _cluster_tier_and_partition in 0..3 {
        folder = folder.read_dir().unwrap().map(|it| it.unwrap().path()).find(|it| it.is_dir()).unwrap();
    }
    folder
}

/// Returns the records of `t`, which are in the store only.
fn fill(node: &Node<'_>) -> Vec<String> {
    node.ok(&format!("topic create t -p 1 {TIERED}"));
    node.write("t", 0..30, &"x".repeat(100_000));
    node.transact("t", &[Some(true), Some(false)]);
    eventually(|| described(node), |tier| tier["local_start_offset"] == 34);
    let records = node.records("t");
    assert_eq!(records.len(), 31);
    records
}

#[test]
#[ignore = "needs MinIO"]
fn a_bucket_serves_old_records_and_survives_its_cluster() {
    let site = Site::new();
    let minio = Minio::start(&site);
    // The settings take precedence.
    site.export("AWS_SECRET_ACCESS_KEY", "another-secret");
    site.export("AWS_ENDPOINT_URL", "http://127.0.0.1:1");
    let store = format!(
        "--set ottla.remote.storage.url={URL} --set ottla.store.endpoint={} --set ottla.store.region=eu-west-3 \
        --set ottla.store.access.key.id=test --set ottla.store.secret.access.key={SECRET}",
        minio.endpoint
    );
    minio.misbehave(
        |head, forward| if head.contains("/eu-west-3/") { forward() } else { response("400 Bad Request") },
    );
    let node = site.start_with("old", &[FAST, &store]);
    let records = fill(&node);
    assert!(
        node.metric("ottla_tier_remote_bytes")[0] > 3e6
            && node.metric("ottla_tier_downloaded_bytes")[0] > 3e6
    );
    assert!(!node.ok("config get --broker 1 --all").contains(SECRET));
    node.stop();

    minio.misbehave(|_, _| response("403 Forbidden"));
    let node = site.start_with("old", &[FAST, &store]);
    node.write("t", 0..1, "during the outage");
    let (_, said) = eventually(
        || node.run("doctor", ""),
        |(_, said)| said.contains("403 Forbidden") && said.contains("t-0"),
    );
    assert!(!said.contains(SECRET), "{said}");
    drop(node);

    minio.heal();
    site.export("AWS_SECRET_ACCESS_KEY", SECRET);
    site.export("AWS_ENDPOINT_URL", &minio.endpoint);
    site.says(&format!("storage verify {URL}"), 0, "t-0 0 34");
    // A new cluster writes its catalog after its marker.
    let reads = AtomicUsize::new(0);
    minio.misbehave(move |head, forward| {
        let is_early = head.contains("/catalog ") && reads.fetch_add(1, Ordering::Relaxed) < 3;
        if is_early { response("404 Not Found") } else { forward() }
    });
    site.says(&format!("storage verify {URL}"), 0, "t-0 0 34");
    let new = site.start("new");
    new.says(&format!("storage import {URL}"), 0, "t-0 ends at offset 34, as of");
    new.continues("t", &records);
}

/// Lists no objects, and with `hides_folders` not the folder of partition 1.
fn list_nothing(minio: &Minio, hides_folders: bool) {
    minio.misbehave(move |head, forward| {
        let line = head.lines().next().unwrap_or_default();
        let is_list = line.contains("list-type");
        if is_list && !line.contains("delimiter") {
            b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n<ListBucketResult></ListBucketResult>".to_vec()
        } else if is_list && hides_folders {
            // A name of the same length keeps the Content-Length right.
            String::from_utf8_lossy(&forward()).replace("/1/</Prefix>", "/x/</Prefix>").into_bytes()
        } else {
            forward()
        }
    });
}

#[test]
#[ignore = "needs MinIO"]
fn a_partition_that_listings_omit_is_not_skipped() {
    let site = Site::new();
    let minio = Minio::start(&site);
    let node = site.start_with("data", &[FAST, &format!("--set ottla.remote.storage.url={URL}")]);
    node.ok("topic create t -p 2 -c remote.storage.enable=true");
    node.write("t", 0..40, "x");
    let verify = format!("storage verify {URL}");
    let ends = || {
        let all: serde_json::Value =
            serde_json::from_str(&node.ok("topic describe t --output json")).unwrap();
        [0, 1].map(|index| all[0]["partitions"][index]["tier"]["end_offset"].as_i64().unwrap_or(0))
    };
    eventually(ends, |ends| ends.iter().sum::<i64>() == 40 && !ends.contains(&0));

    list_nothing(&minio, false);
    let is_named =
        |said: &str| ["/0", "/1"].iter().all(|it| said.contains(&format!("{it} is listed as empty")));
    eventually(|| site.run(&verify), |(code, said)| *code == 4 && is_named(said));
    let new = site.start("new");
    new.says(&format!("storage import {URL}"), 1, "is listed as empty");

    list_nothing(&minio, true);
    site.says(&verify, 4, "/1 is missing");
    new.says(&format!("storage import {URL}"), 1, "/1 is missing");
}

/// The tier end of the only partition, according to the catalog.
fn cataloged_end(site: &Site) -> Option<i64> {
    use tier::{Answer, Request, Response, Task, TierPartition};
    let content = std::fs::read(only_partition(site).parent()?.with_file_name("catalog")).ok()?;
    let read = Request { cluster: "".into(), place: TierPartition::NONE, task: Task::ReadCatalog };
    let Ok(Answer::Catalog(catalog)) = read.finish(Ok(Response::Content(Some(content.into())))) else {
        return None;
    };
    Some(catalog.commits?.first()?.1.end.0)
}

#[test]
fn the_loss_of_the_last_commit_is_damage() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    node.ok("topic create t -p 1 -c remote.storage.enable=true");
    node.write("t", 0..3, "x");
    eventually(|| described(&node), |tier| tier["end_offset"] == 3);
    let earlier = site.files("data/tier");
    node.write("t", 3..5, "x");
    eventually(|| described(&node), |tier| tier["end_offset"] == 5);
    eventually(|| cataloged_end(&site), |end| *end == Some(5));
    node.stop();
    for file in site.files("data/tier").into_keys().filter(|file| !earlier.contains_key(file)) {
        std::fs::remove_file(file).unwrap();
    }
    let (url, loss) =
        (format!("file://{}", site.path("data/tier").display()), "is missing, with the offsets 3 to 4");
    site.says(&format!("storage verify {url}"), 4, loss);
    let new = site.start("new");
    new.says(&format!("storage import {url}"), 1, loss);
    new.says(&format!("storage import {url} --accept-gaps"), 0, loss);
    assert_eq!(new.records("t").len(), 3);
}

#[test]
#[ignore = "needs MinIO"]
fn uploads_are_read_back_unless_the_store_rejects_a_wrong_crc() {
    for checks_crc in [true, false] {
        let site = Site::new();
        let (minio, uploads) = (Minio::start(&site), Arc::new(Mutex::new(Vec::new())));
        let seen = uploads.clone();
        minio.misbehave(move |head, forward| {
            let line = head.lines().next().unwrap_or_default();
            let is_upload = line.starts_with("PUT") && line.contains(".data ");
            let mut seen = seen.lock().unwrap();
            seen.extend(
                is_upload
                    .then(|| head.contains("x-amz-checksum-crc64nvme") && head.contains("UNSIGNED-PAYLOAD")),
            );
            // This store accepts a wrong CRC, and returns other bytes than the first upload had.
            let is_corrupt =
                !checks_crc && seen.len() == 1 && line.starts_with("GET") && line.contains(".data ");
            drop(seen);
            if line.starts_with("PUT") && line.contains(".probe ") && !checks_crc {
                return response("200 OK");
            }
            let mut forwarded = forward();
            forwarded.last_mut().into_iter().for_each(|byte| *byte ^= u8::from(is_corrupt));
            forwarded
        });
        let node = site.start_with("data", &[FAST, &format!("--set ottla.remote.storage.url={URL}")]);
        node.ok("topic create t -p 1");
        node.write("t", 0..30, "x");
        node.ok("topic alter t -c remote.storage.enable=true");
        eventually(|| described(&node), |tier| tier["end_offset"] == 30);
        assert_eq!(*uploads.lock().unwrap(), if checks_crc { vec![true] } else { vec![false, false] });
    }
}

#[test]
#[ignore = "needs MinIO"]
fn an_object_that_a_bucket_corrupts_is_uploaded_again() {
    let site = Site::new();
    let (minio, corrupt) = (Minio::start(&site), std::sync::OnceLock::new());
    minio.misbehave(move |head, forward| {
        let (line, mut forwarded) = (head.lines().next().unwrap_or_default(), forward());
        if line.starts_with("GET")
            && line.contains(".data ")
            && corrupt.get_or_init(|| line.to_owned()) == line
        {
            // Only the whole object is that long.
            forwarded.get_mut(50_000).into_iter().for_each(|byte| *byte ^= 1);
        }
        forwarded
    });
    let node = site.start_with("data", &[FAST, &format!("--set ottla.remote.storage.url={URL}")]);
    fill(&node);
    assert_eq!(node.metric("ottla_tier_reuploaded_objects"), [1.0]);
    assert!(node.metric("ottla_tier_read_back_bytes")[0] > 3e6);
    eventually(
        || node.run("doctor", "").1,
        |said| said.contains("Lost objects of t-0 have been uploaded again"),
    );
}

#[test]
fn doctor_says_how_old_its_sweep_is_and_finds_a_removed_object() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST, "--set ottla.remote.sweep.interval.ms=1000"]);
    fill(&node);
    eventually(|| node.run("doctor", "").1, |said| said.contains("tiered storage had all of its objects"));
    assert_eq!(node.metric("ottla_tier_sweep_age_seconds").len(), 1);
    node.ok("config set --brokers ottla.remote.scrub.interval.ms=1000");
    eventually(|| node.metric("ottla_tier_scrubbed_bytes")[0], |bytes| *bytes > 3e6);
    node.says("doctor", 0, "The oldest check of their content was");
    assert_eq!(node.metric("ottla_tier_scrub_age_seconds").len(), 1);
    std::fs::remove_dir_all(only_partition(&site).join("objects")).unwrap();
    let (code, said) =
        eventually(|| node.run("doctor", ""), |(_, said)| said.contains("is missing (offsets 0 to"));
    assert!(code == 4 && said.contains("before offset 34 ") && !said.contains("had all"), "{code}: {said}");
}

#[test]
fn a_consumer_in_a_script_says_that_it_waits_for_the_store() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    node.ok(&format!("topic create t -p 1 {TIERED}"));
    node.write("t", 0..3, "old");
    eventually(|| described(&node), |tier| tier["local_start_offset"] == 3);
    std::fs::remove_dir_all(only_partition(&site).join("objects")).unwrap();
    let mut consumer = node.begin("consume t -o beginning -e");
    let said = BufReader::new(consumer.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    consumer.kill().and_then(|()| consumer.wait()).unwrap();
    assert!(said.contains("t-0: KAFKA_STORAGE_ERROR") && said.contains("`ottla doctor`"), "{said}");
}

#[test]
fn doctor_fails_until_a_new_leader_has_swept() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    node.ok("topic create t -p 1 -c remote.storage.enable=true");
    node.write("t", 0..1, "uploaded");
    eventually(|| described(&node), |tier| tier["end_offset"] == 1);
    node.stop();
    let marker = only_partition(&site).parent().unwrap().with_file_name("marker");
    std::fs::remove_file(&marker).unwrap();
    // Reading it hangs.
    assert!(std::process::Command::new("mkfifo").arg(marker).status().unwrap().success());
    let node = site.start_with("data", &[FAST]);
    node.records("t");
    node.says("doctor", 1, "have not finished checking their objects");
}

#[test]
fn a_drained_broker_with_the_last_copy_is_not_removed_until_its_records_are_saved() {
    let site = Site::new();
    let (node, _) = site.start_cluster("data", 3, &format!("{FAST} --set ottla.balancer.enable=false"));
    node.ok("topic create t -p 1 -r 1");
    node.ok("topic move t --to 2 --wait");
    node.write("t", 0..30, "x");
    node.ok("topic alter t -c remote.storage.enable=true");
    eventually(|| described(&node), |tier| tier["end_offset"] == 30);
    let (records, objects) = (node.records("t"), only_partition(&site).join("objects"));
    let object = objects.read_dir().unwrap().next().unwrap().unwrap().path();
    site.edit(&object.to_string_lossy(), |bytes| bytes[70] ^= 1);
    // So the object is not put back.
    node.ok("topic alter t -c remote.log.copy.disable=true");
    node.says("cluster drain 2 --wait", 1, "node 2 is still needed");
    let said = node.says("cluster remove 2", 1, "before offset 30 ");
    import_as_advised(&site, &node, &said);
    assert_eq!(node.records("NEW"), records);
    node.trim("t", 30);
    eventually(|| node.run("cluster remove 2 --dry-run", ""), |(code, _)| *code == 0);
}

#[test]
fn a_drain_fails_if_its_broker_hangs_before_it_has_read_its_objects_back() {
    let site = Site::new();
    let (node, pids) = site.start_cluster("data", 3, &format!("{FAST} --set ottla.balancer.enable=false"));
    node.ok("topic create t -p 1 -r 1 -c remote.storage.enable=true");
    node.ok("topic move t --to 3 --wait");
    node.write("t", 0..30, "x");
    eventually(|| described(&node), |tier| tier["end_offset"] == 30);
    // The store refuses this object, so no read-back ends.
    let object = only_partition(&site).join("objects").read_dir().unwrap().next().unwrap().unwrap().path();
    std::fs::remove_file(&object).unwrap();
    std::os::unix::fs::symlink(&object, &object).unwrap();
    let mut drain =
        site.command(&format!("cluster drain 3 --wait -b {} --timeout 10", node.address)).spawn().unwrap();
    let mut notes = BufReader::new(drain.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(notes.any(|line| line.contains("node 3 is still needed")));
    crate::harness::signal("STOP", pids[2]);
    let last = notes.last().unwrap();
    assert!(drain.wait().unwrap().code() == Some(1) && last.contains("may have the last copy"), "{last}");
    let remove = format!("cluster remove 3 --dry-run -b {}", node.address.split(',').next().unwrap());
    eventually(
        || finish(site.command(&remove).spawn().unwrap(), ""),
        |(code, said)| *code == 0 && said.contains("Keep its disks until `ottla storage verify"),
    );
    crate::harness::signal("CONT", pids[2]);
}

/// The relay stands in for the instance metadata service.
#[test]
#[ignore = "needs MinIO"]
fn a_node_asks_for_instance_credentials_only_if_it_may() {
    let site = Site::new();
    let (minio, requests) = (Minio::start(&site), Arc::new(Mutex::new(String::new())));
    let seen = requests.clone();
    minio.misbehave(move |head, _| {
        seen.lock().unwrap().push_str(head);
        response("403 Forbidden")
    });
    site.export("AWS_ACCESS_KEY_ID", "");
    site.export("AWS_SECRET_ACCESS_KEY", "");
    let store = format!("--set ottla.remote.storage.url={URL}");
    site.says(
        &format!("dev --listen 127.0.0.1:0 --http 127.0.0.1:0 --data-dir a {store}"),
        1,
        "no credentials",
    );
    site.says(&format!("storage verify {URL}"), 1, "no credentials");
    assert_eq!(*requests.lock().unwrap(), "");
    for command in ["verify", "import"] {
        site.says(&format!("storage {command} {URL} --instance-credentials"), 1, "403");
        assert!(std::mem::take(&mut *requests.lock().unwrap()).starts_with("PUT /latest/api/token"));
    }
    let node = site.start_with("b", &[FAST, &store, "--set ottla.store.instance.credentials=true"]);
    node.ok(&format!("topic create t -p 1 {TIERED}"));
    eventually(|| requests.lock().unwrap().clone(), |seen| seen.starts_with("PUT /latest/api/token"));
}

#[test]
fn damage_in_a_store_is_named_and_left_out_only_on_request() {
    let site = Site::new();
    let node = site.start_with("old", &[FAST]);
    fill(&node);
    node.write("t", 0..1, "in a later object");
    eventually(|| described(&node), |tier| tier["local_start_offset"] == 35);
    // The catalog lists the topic.
    eventually(
        || site.files("old/tier"),
        |files| files.iter().any(|(path, content)| path.ends_with("catalog") && content.len() > 32),
    );
    node.stop();
    let url = format!("file://{}", site.path("old/tier").display());
    let object =
        site.files("old/tier").into_keys().find(|path| path.extension().is_some_and(|it| it == "data"));
    let object = object.unwrap().display().to_string();
    site.edit(&object, |bytes| bytes[100] ^= 1);
    site.says(&format!("storage verify {url}"), 4, &format!("{object} (offsets 0 to"));
    let new = site.start("new");
    site.says("config check --set ottla.remote.storage.url=old/tier", 1, "file:///PATH");
    site.says("storage verify old/tier", 2, "give it as file:///");
    new.says("storage import old", 1, "are in tiered storage");
    new.says(&format!("storage import {url}"), 1, "nothing was imported");
    new.says(&format!("storage import {url} --accept-gaps"), 0, "left out: t-0");
    assert!(new.records("t").iter().any(|record| record.starts_with("0/34/")));
    std::fs::remove_dir_all(std::path::Path::new(&object).parent().unwrap().with_file_name("manifests"))
        .unwrap();
    site.says(&format!("storage verify {url}"), 4, "has objects but no manifest");
}

#[test]
fn verify_notices_a_lost_folder_and_no_deleted_topic_or_empty_partition() {
    let site = Site::new();
    let node = site.start_with("old", &[FAST]);
    let verify = format!("storage verify file://{}", site.path("old/tier").display());
    let find = |is_wanted: &dyn Fn(&str) -> bool| {
        site.files("old/tier").into_iter().find(|(path, _)| is_wanted(&path.to_string_lossy()))
    };
    let lists = |topic: &[u8]| {
        find(&|path| path.ends_with("/catalog"))
            .is_some_and(|(_, content)| content.windows(topic.len()).any(|it| it == topic))
    };
    node.ok(&format!("topic create doomed -p 1 {TIERED} --config file.delete.delay.ms=0"));
    node.write("doomed", 0..1, "x");
    eventually(|| lists(b"doomed"), |is_listed| *is_listed);
    node.ok("topic delete doomed");
    eventually(
        || (lists(b"doomed"), find(&|path| path.ends_with(".data")).is_some()),
        |left| *left == (false, false),
    );
    node.ok(&format!("topic create orders -p 2 {TIERED}"));
    node.write("orders", 0..1, "x");
    eventually(|| lists(b"orders"), |is_listed| *is_listed);
    node.stop();
    let object = site.path("").join(find(&|path| path.ends_with(".data")).unwrap().0);
    // The first upload of another partition is under way.
    let uploading = object.ancestors().nth(3).unwrap().join("7/objects");
    std::fs::create_dir_all(&uploading).unwrap();
    std::fs::copy(&object, uploading.join(object.file_name().unwrap())).unwrap();
    site.says(&verify, 0, "1 partitions checked");

    std::fs::remove_dir_all(object.ancestors().nth(3).unwrap()).unwrap();
    assert!(site.says(&verify, 4, "is missing, with all records").contains("error: orders-"));
    std::fs::remove_file(object.ancestors().nth(4).unwrap().join("catalog")).unwrap();
    site.says(&verify, 4, "catalog is missing");
}

#[test]
fn a_repair_takes_damaged_records_from_the_tier() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    node.ok("topic create t -p 1 --config remote.storage.enable=true --config segment.ms=1");
    for key in 0..4 {
        node.write("t", key..key + 1, "uploaded");
    }
    eventually(|| described(&node), |tier| tier["end_offset"] == 4);
    node.ok("topic alter t -c remote.log.copy.disable=true");
    node.write("t", 4..5, "local");
    let records = node.records("t");
    node.stop();
    site.edit("data/t-0/00000000000000000002.log", |bytes| bytes[70] ^= 1);
    let said = site.says("storage repair data", 0, "reads the damaged records before offset 4 from its tier");
    assert!(!said.contains("loses"), "{said}");

    site.start_with("data", &[FAST]).continues("t", &records);
}

#[test]
fn the_remedy_for_a_lost_object_saves_the_records_of_a_repaired_log() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    node.ok("topic create t -p 1 --config remote.storage.enable=true --config segment.ms=1");
    node.write("t", 0..3, "uploaded");
    eventually(|| described(&node), |tier| tier["end_offset"] == 3);
    let records = node.records("t");
    node.ok("topic alter t -c remote.log.copy.disable=true");
    node.write("t", 3..4, "damaged");
    node.stop();
    for object in
        site.files("data/tier").into_keys().filter(|it| it.extension().is_some_and(|it| it == "data"))
    {
        std::fs::remove_file(site.path("").join(object)).unwrap();
    }
    site.edit("data/t-0/00000000000000000003.log", |bytes| bytes[70] ^= 1);
    site.says("storage repair data", 0, "t-0 loses offset 3");
    let node = site.start_with("data", &[FAST]);
    let said = eventually(|| node.run("doctor", "").1, |said| said.contains("this broker's disk have"));
    let other = site.start("other");
    import_as_advised(&site, &other, &said);
    assert_eq!(other.records("NEW"), records);
}

fn remove_segments(site: &Site, prefix: &str) {
    for file in site.files("data/t-0").into_keys().filter(|file| file.to_string_lossy().contains(prefix)) {
        std::fs::remove_file(site.path("").join(file)).unwrap();
    }
}

#[test]
fn the_tier_continues_after_the_loss_of_all_segments() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    let records = fill(&node);
    node.ok("topic alter t -c remote.copy.lag.ms=3600000 -c local.retention.ms=3600000");
    node.write("t", 0..5, "lost");
    node.stop();
    remove_segments(&site, "/000");
    site.says("storage repair data", 0, "t-0 loses offsets 34 to 38");
    let node = site.start_with("data", &[FAST]);
    node.write("t", 0..1, "after the repair");
    let before = node.records("t");
    let (new, old): (Vec<_>, Vec<_>) = before.iter().cloned().partition(|record| record.starts_with("0/39/"));
    assert!(old == records && new.len() == 1, "{new:?}");
    node.ok("topic alter t -c remote.copy.lag.ms=0 -c local.retention.ms=100");
    eventually(|| described(&node), |tier| tier["local_start_offset"] == 40);
    assert!(node.records("t") == before);
}

#[test]
fn a_partition_with_transactions_keeps_its_offsets_after_the_loss_of_all_segments() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    let records = fill(&node);
    node.ok("topic alter t -c remote.copy.lag.ms=3600000 -c local.retention.ms=3600000");
    node.transact("t", &[Some(false)]);
    node.stop();
    remove_segments(&site, "/000");
    site.says("storage repair data", 0, "t-0 loses offsets 34 to 35");
    let node = site.start_with("data", &[FAST]);
    node.transact("t", &[Some(true)]);
    let (new, old): (Vec<_>, Vec<_>) =
        node.records("t").into_iter().partition(|record| record.starts_with("0/36/"));
    assert!(old == records && new.len() == 1, "{new:?}");
}

#[test]
fn a_repair_reads_an_outcome_from_the_tier_if_its_producer_has_written_since() {
    let site = Site::new();
    let node = site.start_with("data", &["--set remote.log.manager.task.interval.ms=100"]);
    node.ok("topic create t -p 1 --config remote.storage.enable=true  --config segment.ms=1");
    node.transact("t", &[Some(true)]);
    eventually(|| described(&node), |tier| tier["end_offset"] == 1);
    node.ok("topic alter t -c remote.log.copy.disable=true");
    node.transact("t", &[Some(false), Some(true)]);
    let records = node.records("t");
    node.stop();
    remove_segments(&site, "/00000000000000000001.");
    site.says("storage repair data", 4, "Add --tier");
    site.says("storage repair data --dry-run --without-tier --abort all", 0, "may get other outcomes");
    site.says(&format!("storage repair data --tier file://{}", site.path("data").display()), 1, "is missing");
    let url = format!("file://{}", site.path("data/tier").display());
    assert!(
        !site.says(&format!("storage repair data --tier {url}"), 0, "t-0 loses offset 1").contains("unknown")
    );
    site.start("data").ok("backup create backup");
    let restored = site.start("restored");
    restored.ok("backup restore backup");
    assert_eq!(restored.records("t"), records);
}

#[test]
fn a_backup_has_the_remote_records_and_a_restore_tiers_them_if_it_can() {
    let site = Site::new();
    let node = site.start_with("old", &[FAST]);
    let records = fill(&node);
    node.ok("backup create backup");
    let tiering = site.start_with("tiering", &[FAST]);
    tiering.ok("backup restore backup");
    eventually(|| described(&tiering), |tier| tier["local_start_offset"].as_i64() >= Some(34));
    tiering.continues("t", &records);
    let plain = site.start_with("plain", &["--set ottla.remote.storage.url="]);
    plain.says("backup restore backup", 0, "its tier settings are dropped");
    plain.continues("t", &records);
}

#[test]
fn the_last_replica_continues_at_the_tier_end_after_the_loss_of_its_files() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    fill(&node);
    node.ok("topic alter t -c local.retention.ms=3600000 -c segment.ms=3600000");
    node.write("t", 0..1, "in both places");
    eventually(|| described(&node), |tier| tier["end_offset"] == 35);
    let records = node.records("t");
    node.stop();
    std::fs::remove_dir_all(site.path("data/t-0")).unwrap();
    site.says("storage repair data --last-replica t-0", 0, "loses any from offset 35 on");
    let node = site.start_with("data", &[FAST]);
    eventually(|| node.run("consume t -e -f %o", ""), |(code, said)| *code == 0 && !said.is_empty());
    node.continues("t", &records);
}

#[test]
fn the_console_waits_for_a_remote_record() {
    let site = Site::new();
    let node = site.start_with("data", &[FAST]);
    fill(&node);
    node.stop();
    let node = site.start_with("data", &[FAST]);
    eventually(|| node.extent("t"), Option::is_some);
    let record = node.get(0, "/ui/api/topics/t/records/0/3");
    assert!(record.contains("xxxx"), "{record}");
}
