//! The examples in `--help` and in the man pages.
//!
//! A test parses each of them. An example belongs to the command that it runs. A command with
//! subcommands shows the first example below it.

use clap::Command;

const EXAMPLES: &str = r#"
ottla dev
ottla dev --brokers 3 --set num.partitions=6
ottla server --config /etc/ottla/server.properties
ottla topic create orders --partitions 6 --config retention.ms=86400000
ottla topic list
ottla topic describe orders
ottla topic alter orders --config retention.ms=3600000
ottla topic alter orders --replication-factor 3 --wait
ottla topic move orders --to 2,3,4 --throttle 10M --wait
ottla topic delete orders --if-exists
ottla topic restore orders --dry-run
echo 'customer-7:42.50' | ottla produce orders -K :
ottla produce orders orders.jsonl --input json
ottla consume orders --offset beginning --exit --format '%p/%o\t%k=%v\n'
ottla consume orders --group billing
ottla sql "SELECT * FROM logs WHERE level = 'err' LIMIT 10"
ottla sql "SELECT page, COUNT(*) AS n FROM clicks GROUP BY page" --follow
ottla sql -f report.sql --input clicks=clicks.jsonl --format json
ottla sql "CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page" --wait
ottla job list
ottla job describe totals
ottla job pause totals
ottla job resume totals
ottla job export totals > totals.sql
ottla job skip report
ottla job dismiss totals
ottla job verify shop
ottla job recopy shop public.orders
ottla job cutover shop --dry-run
ottla job guard > guard.sql
ottla job forget-sources shop
ottla job delete totals
ottla redrive orders --dry-run
ottla group create mailers mails --share   # it gets every record from now on
ottla group list
ottla group describe billing   # committed offset, log end offset and lag of each partition
ottla group reset billing orders --to beginning --dry-run
ottla group reset billing --to @-90m --live
ottla group delete billing
ottla txn list --hanging
ottla txn describe payments-1
ottla txn producers orders
ottla txn abort payments-1
ottla txn abort --hanging orders
ottla txn commit --hanging orders --producer 1000
ottla config get --topic orders --all
ottla config set --topic orders retention.ms=86400000
ottla config set --loggers 1 ottla.network=DEBUG
ottla config check /etc/ottla/server.properties
ottla acl add --user alice --operation read,write --topic orders
ottla acl list --user alice
ottla acl remove --user alice --operation write --topic orders
ottla acl apply acls.json --dry-run
ottla acl explain --user alice --operation write --topic orders
ottla acl who-can --operation read --topic orders
ottla role create analysts --description Reporting
ottla role list
ottla role describe analysts
ottla role grant analysts alice Group:finance
ottla role revoke analysts alice
ottla role delete analysts
ottla user set alice --generate
ottla user list
ottla user delete alice
ottla schema register orders-value order.avsc
ottla schema register orders-value order.proto --reference address.proto=address:1
ottla schema list orders
ottla schema get orders-value   # the latest version
ottla schema get orders-value 2
ottla schema get --id 7
ottla schema check orders-value order.avsc
ottla schema diff orders-value --from 1 --to 2
ottla schema delete orders-value 1
ottla schema config orders-value --compatibility full
ottla schema mode --set readonly
ottla schema infer orders --type avro
ottla token create --renewer alice --lifetime 12h
ottla token list
ottla token renew c2VjcmV0 --in 12h
ottla token expire c2VjcmV0
ottla quota set --user alice --produce 10M --consume 20M
ottla quota set --user '*' --requests 50   # the default for users without their own quota
ottla quota set --user alice --client-id batch --produce 1M
ottla quota set --ip '*' --connections 20
ottla quota list
ottla quota remove --user alice   # all of the user's quotas
ottla quota remove --user alice produce consume
ottla mirror link create east --from kafka-1:9092 --topics 'orders,pay.*'
ottla mirror link test --from kafka-1:9093 --client-config east.properties
ottla mirror link list
ottla mirror link describe east
ottla mirror link set east gap.policy=skip
ottla mirror link pause east
ottla mirror link resume east
ottla mirror link delete east
ottla mirror list orders --partitions
ottla mirror promote --link east --dry-run
ottla mirror failover --link east --dry-run
ottla mirror failback --link west --dry-run
ottla mirror verify --link east
ottla secure init secure --host kafka.example.org
ottla secure certificate alice.pem --ca secure --user alice
ottla secure key secrets.key
ottla secure check --command-config alice.properties --read orders --group billing
ottla secure upgrade secure
ottla profile set prod -b kafka.example.org:9092 --from secure/admin.properties --use
ottla profile use prod
ottla profile list
ottla profile describe prod
ottla profile delete prod
ottla perf produce load --duration 30s --record-bytes 1024
ottla perf consume load --duration 30s
ottla perf e2e load --rate 5000
ottla perf connect --clients 4
ottla cluster info
ottla cluster logs --level warn --broker 2
ottla cluster add --voter 2
ottla cluster demote 3
ottla cluster reinstate 3
ottla cluster drain 3 --throttle 50M --wait
ottla cluster remove 3 --wait
ottla cluster unthrottle
ottla cluster balance --dry-run
ottla cluster upgrade --finalize --dry-run
ottla cluster recover /var/lib/ottla --dry-run
ottla cluster recover /var/lib/ottla --voters-stopped
ottla doctor
ottla storage verify /var/lib/ottla
ottla storage dump /var/lib/ottla orders-0 --from 1200
ottla storage repair /var/lib/ottla --dry-run
ottla storage import /mnt/kafka-1 /mnt/kafka-2 --dry-run
ottla storage import /mnt/snapshot/orders-0 /mnt/snapshot/orders-1 --config retention.ms=-1
ottla storage gc s3://bucket/prod
ottla storage gc s3://bucket/prod --apply
ottla backup create /backups/prod --keep 14
ottla backup list /backups/prod
ottla backup verify /backups/prod
ottla backup restore /backups/prod --dry-run
ottla backup restore /backups/prod --topic orders --generation 12
ottla completions bash > /etc/bash_completion.d/ottla
ottla manual ~/.local/share/man/man1
"#;

/// Adds the examples to a command and its subcommands, above any other text that follows the options.
pub(crate) fn add(command: Command) -> Command {
    add_below("", command)
}

fn add_below(parents: &str, command: Command) -> Command {
    let path = format!("{parents}{} ", command.get_name());
    let own = command.get_after_help().map(ToString::to_string);
    let shown = if command.has_subcommands() { 1 } else { usize::MAX };
    let examples: Vec<_> = EXAMPLES.lines().filter(|line| runs(line, &path)).take(shown).collect();
    let title = if examples.len() == 1 { "Example" } else { "Examples" };
    let examples = format!("{title}:\n  {}", examples.join("\n  "));
    let text = match own {
        Some(note) => format!("{examples}\n\n{note}"),
        None => examples,
    };
    command.after_help(text).mut_subcommands(|subcommand| add_below(&path, subcommand))
}

/// `path` ends with a space.
fn runs(example: &str, path: &str) -> bool {
    let call = example.rsplit(" | ").next().unwrap_or(example);
    call.starts_with(path) || call == path.trim_end()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names of the subcommands that a line of the shell runs.
    fn parsed_path(example: &str) -> Vec<String> {
        let parts = example.rsplit(" | ").next().unwrap().split('"').enumerate();
        let words = parts
            .flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
        let words = words.take_while(|word| !["#", ">"].contains(word)).map(|word| word.trim_matches('\''));
        let matches =
            crate::command().try_get_matches_from(words).unwrap_or_else(|error| panic!("{example}: {error}"));
        std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand())
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    fn check(command: &Command, path: &[String]) {
        let help = command.clone().render_help().to_string();
        assert!(help.contains("\nExample"), "the help of {path:?} shows no example");
        let text = command.get_after_help().unwrap().to_string();
        let lines = text.lines().skip_while(|line| !line.starts_with("Example")).skip(1);
        let examples: Vec<_> = lines.take_while(|line| !line.trim().is_empty()).collect();
        assert!(!examples.is_empty(), "{path:?} has no example");
        for example in examples {
            assert!(parsed_path(example).starts_with(path), "{example} does not run {path:?}");
        }
        for subcommand in command.get_subcommands() {
            check(subcommand, &[path, &[subcommand.get_name().to_owned()]].concat());
        }
    }

    #[test]
    fn every_command_has_an_example_that_parses() {
        check(&crate::command(), &[]);
    }

    #[test]
    fn no_example_is_left_from_a_removed_command() {
        for example in EXAMPLES.trim().lines() {
            assert!(!parsed_path(example).is_empty());
        }
    }
}
