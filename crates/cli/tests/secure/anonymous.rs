//! What anonymous clients get on the controller listener and the HTTP listeners, where Kafka clients must authenticate.

use super::*;
use crate::harness::{eventually, free_address};

const PLAINTEXT_NODES: [&str; 3] = [
    "listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:PLAINTEXT",
    "listener.name.nodes.ssl.client.auth=none",
    "authorizer.class.name=",
];
const CERTIFICATES_ONLY: [&str; 2] = [
    "listener.security.protocol.map=CLIENTS:SSL,NODES:SSL",
    "listener.name.clients.ssl.client.auth=required",
];

fn whole(mut socket: TcpStream) -> String {
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn the_controller_listener_neither_reads_nor_deletes_a_topic() {
    let site = Site::new();
    let voters =
        format!("controller.quorum.voters=1@{HOST}:{},2@{HOST}:{}", site.ports[0][1], site.ports[1][1]);
    let settings = [&PLAINTEXT_NODES[..], &[&voters]].concat();
    let _second = site.start(2, &settings);
    let first = site.serve(&settings);
    assert!(site.run_as("admin", "topic create t -p 1", "") && site.run_as("admin", "produce t", "secret\n"));
    for command in ["consume t -e", "topic delete t"] {
        assert!(!site.run(&format!("{command} -b {HOST}:{} --timeout 2", site.ports[0][1]), ""), "{command}");
    }
    first.log_until("this listener serves only nodes");
    assert!(site.run_as("admin", "consume t -e", ""));
}

#[test]
fn a_new_node_with_an_exposed_listener_is_refused_and_an_existing_one_is_not() {
    let site = Site::new();
    let check = |more: &[&str]| {
        let exposed = [
            "log.dirs=data-1",
            "listeners=CLIENTS://:9092,NODES://:9093",
            "controller.quorum.voters=1@a:9093,2@b:9093",
        ];
        let sets = PLAINTEXT_NODES.iter().chain(&exposed).chain(more).flat_map(|setting| ["--set", setting]);
        let mut command = Command::new(OTTLA);
        let (code, _, error) = run(
            command.args(["config", "check", "server.properties"]).args(sets).current_dir(&site.directory),
            "",
        );
        (code == 0, error)
    };
    let (is_valid, error) = check(&[]);
    assert!(!is_valid, "{error}");
    for remedy in error.split("\n\n").skip(1).step_by(2) {
        let (is_valid, error) = check(&Vec::from_iter(remedy.trim().lines()));
        assert!(is_valid, "{remedy}: {error}");
    }
    site.serve(&PLAINTEXT_NODES).stop();
    assert!(check(&[]).0);
}

#[test]
fn no_route_serves_an_anonymous_client_by_permissions_that_all_users_have() {
    let open: [&[&str]; 3] = [
        &["authorizer.class.name="],
        &["allow.everyone.if.no.acl.found=true"],
        &["super.users=User:ANONYMOUS"],
    ];
    for (authorizer, listeners) in open.into_iter().flat_map(|it| [(it, &[][..]), (it, &CERTIFICATES_ONLY)]) {
        let (site, http) = (Site::new(), free_address());
        let own = [
            &format!("ottla.http.listeners=http://{http}"),
            "ottla.console=on",
            "ottla.http.ingest.enable=true",
        ];
        let _node = site.serve(&[authorizer, listeners, &own].concat());
        let ask = |request: &str| {
            let mut socket = TcpStream::connect(&http).unwrap();
            write!(socket, "{request} HTTP/1.0\r\nHost: {http}\r\nContent-Length: 0\r\n\r\n").unwrap();
            status(socket)
        };
        for request in [
            "GET /metrics",
            "GET /ui/api/topics",
            "GET /ui/api/registry/subjects",
            "POST /sql",
            "POST /topics/t",
        ] {
            assert_eq!(ask(request), 401, "{request} with {authorizer:?} {listeners:?}");
        }
        assert_eq!(ask("GET /health/live"), 200);
        for request in [
            "GET /subjects",
            "GET /subjects/t-value/versions",
            "GET /config",
            "GET /contexts",
            "GET /schemas/ids/1",
            "DELETE /subjects/t-value",
        ] {
            assert_eq!(
                status(site.send(request, "", "")),
                401,
                "{request} with {authorizer:?} {listeners:?}"
            );
        }
    }
}

#[test]
fn the_registry_takes_the_login_of_the_command_line_and_answers_in_json() {
    let site = Site::new();
    let _node = site.serve(&[]);
    let list = format!("schema list --registry http://{HOST}:{}", site.ports[0][2]);
    assert!(!site.run(&list, "") && site.run(&format!("{list} --command-config admin.properties"), ""));
    assert!(site.run_as("admin", "user set bob", "secret\n"));
    for (headers, code) in [("", 401), ("Authorization: Basic Ym9iOnNlY3JldA==\r\n", 40301)] {
        let error_code = || {
            let response = whole(site.send("GET /subjects", &format!("{headers}Connection: close\r\n"), ""));
            serde_json::from_str::<serde_json::Value>(response.split_once("\r\n\r\n").unwrap().1).unwrap()["error_code"].clone()
        };
        eventually(error_code, |found| *found == code);
    }
}

#[test]
fn an_anonymous_loopback_listener_refuses_foreign_host_names() {
    let registry = free_address();
    let (_node, _data, [_, http]) =
        crate::harness::dev::start(&[&format!("ottla.schema.registry.listeners=http://{registry}")]);
    for (address, request) in [
        (&registry, "GET /subjects"),
        (&registry, "DELETE /subjects/t-value"),
        (&http, "POST /topics/t"),
        (&http, "POST /sql"),
        (&http, "GET /metrics"),
        (&http, "GET /health/live"),
        (&http, "GET /ui/api/topics"),
    ] {
        let is_refused = |host: &str| {
            let mut socket = TcpStream::connect(address).unwrap();
            write!(socket, "{request} HTTP/1.0\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n").unwrap();
            status(socket) == 403
        };
        assert_eq!(["shop.example:8081", "localhost:8081"].map(is_refused), [true, false], "{request}");
    }
}
