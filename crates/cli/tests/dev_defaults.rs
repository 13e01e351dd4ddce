//! `ottla dev` runs a connector with a password and a target on this machine without settings.

mod with_worker {
    use crate::harness::{NodeProcess, OTTLA, eventually, free_ranges, run};
    use std::io::{BufRead as _, BufReader};
    use std::net::TcpListener;
    use std::os::unix::fs::PermissionsExt as _;
    use std::process::Command;

    const DEV: &str = "dev --listen 127.0.0.1:0 --http 127.0.0.1:0 --data-dir data";
    const SECRET: &str = ", 'http.sink.header.Authorization' = 'Bearer hunter2'";

    struct Site {
        directory: tempfile::TempDir,
        webhook: TcpListener,
    }

    impl Site {
        fn new() -> Self {
            crate::harness::require_worker();
            let webhook = TcpListener::bind("127.0.0.1:0").unwrap();
            webhook.set_nonblocking(true).unwrap();
            Self { directory: tempfile::tempdir().unwrap(), webhook }
        }

        fn start(&self, line: &str) -> NodeProcess {
            let line = format!(
                "{line} --set transaction.state.log.num.partitions=1 --set offsets.topic.num.partitions=1"
            );
            NodeProcess::start(Command::new(OTTLA).args(line.split(' ')).current_dir(&self.directory))
        }

        /// Starts a job that posts to the webhook, and returns all that the command prints.
        fn submit(&self, node: &mut NodeProcess, options: &str) -> String {
            let (kafka, address) = (node.printed("kafka="), self.webhook.local_addr().unwrap());
            let ottla = |words: [&str; 2], input| {
                run(Command::new(OTTLA).args(words).args(["-b", &kafka, "--timeout", "90"]), input)
            };
            assert_eq!(ottla(["produce", "t"], r#"{"n":1}"#).0, 0);
            let sql = format!(
                "CREATE TABLE hook (n BIGINT) WITH ('connector' = 'http', 'url' = 'http://{address}'{options});
                 INSERT INTO hook SELECT n FROM t"
            );
            let (_, output, error) = ottla(["sql", &sql], "");
            output + &error
        }

        fn receives_the_secret(&self) -> bool {
            let (socket, _) = eventually(|| self.webhook.accept(), Result::is_ok).unwrap();
            BufReader::new(socket).lines().any(|line| line.unwrap().ends_with("Bearer hunter2"))
        }
    }

    #[test]
    fn a_job_with_a_secret_reaches_loopback_also_after_a_restart() {
        let site = Site::new();
        let mut node = site.start(DEV);
        let said = site.submit(&mut node, SECRET);
        assert!(site.receives_the_secret(), "{said}");
        let file = site.directory.path().join("data/secrets.key");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        let key = std::fs::read(&file).unwrap();
        drop(node);
        while site.webhook.accept().is_ok() {}
        let mut node = site.start(DEV);
        node.printed("kafka=");
        assert!(site.receives_the_secret());
        assert_eq!(std::fs::read(&file).unwrap(), key);
    }

    #[test]
    fn three_nodes_share_the_defaults() {
        let site = Site::new();
        let [kafka, http] = free_ranges();
        let mut nodes = site.start(&format!("dev --brokers 3 --listen {kafka} --http {http}"));
        let said = site.submit(&mut nodes, SECRET);
        assert!(site.receives_the_secret(), "{said}");
    }

    #[test]
    fn the_defaults_are_only_for_a_local_development_node_without_the_settings() {
        let server = "server --http 127.0.0.1:0 --set listeners=PLAINTEXT://127.0.0.1:0 --set log.dirs=data";
        let proxied = "--set listeners=PLAINTEXT://127.0.0.1:0,PROXY://ADDRESS \
            --set advertised.listeners=PLAINTEXT://127.0.0.1:0,PROXY://proxy.invalid:9092 \
            --set listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PROXY:PLAINTEXT"
            .replace("ADDRESS", &crate::harness::free_address());
        let (no_target, no_key) = ("is not among the ottla.sql.allowed.targets", "ottla.secrets.key.file");
        for (line, options, cause) in [
            (format!("{DEV} --set ottla.sql.allowed.targets="), "", no_target),
            (format!("{DEV} --set ottla.secrets.key.file="), SECRET, no_key),
            (format!("{DEV} {proxied}"), "", no_target),
            (server.to_owned(), "", no_target),
            (server.to_owned(), SECRET, no_key),
        ] {
            let site = Site::new();
            let said = site.submit(&mut site.start(&line), options);
            assert!(said.contains(cause), "{line}: {said}");
        }
    }
}
