//! Draining a broker: all of its replicas move to other brokers, so that it can be taken out of the cluster.
//!
//! What is under way follows from the metadata alone: the broker takes no new replicas, and replicas are being removed from it.
//! So every node shows it and can end it. The node that has begun it plans a few moves at a time; if that node stops, the rest
//! stays where it is until someone drains the broker again.

use super::moves::bytes;
use super::plan::{self, Body, Empty};
use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use admin::reassignment::{self, Layout, Plan, is_cordoned};
use base::BrokerId;
use cluster::Image;
use cluster::acl::{CLUSTER_NAME, Operation, ResourceType};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What the user has confirmed.
#[derive(Debug, PartialEq, Eq, Deserialize, Serialize)]
struct Planned {
    drain: i32,
    partitions: usize,
    fewer: usize,
}

#[derive(Serialize)]
struct Shown {
    plan: String,
    partitions: usize,
    /// The partitions that have one replica less afterwards.
    fewer: usize,
    /// Those that are in fewer racks afterwards.
    fewer_racks: usize,
    bytes: i64,
    /// Brokers with the number of their new replicas.
    to: Vec<(i32, usize)>,
}

/// `POST brokers/B/drain`.
pub(crate) async fn begin<C: Cluster>(
    session: &Session<C>,
    (name, body): (&str, &Value),
) -> Result<Value, Problem> {
    let image = session.cluster.image();
    let id = serving(&image, name)?;
    session.require(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)?;
    let body = Body::<Empty>::parse(body)?;
    let layout = Layout::of(&image);
    let plan = Plan::drain(&layout, id.0)?;
    let (partitions, fewer) = (plan.moves.len(), plan.moves.iter().filter(|one| one.shrinks()).count());
    let seen = Planned { drain: id.0, partitions, fewer };
    if body.planned()?.as_ref() != Some(&seen) {
        let bytes = bytes(&image, &*session.load().await, &plan);
        let to = plan.added_by_broker().into_iter().collect();
        return body.show(&Shown {
            plan: plan::write(&seen),
            partitions,
            fewer,
            fewer_racks: plan.fewer_racks(&layout),
            bytes,
            to,
        });
    }
    let (admin, cluster) = (session.admin(), session.cluster.clone());
    reassignment::set_cordon(&admin, id.0, true).await?;
    session.wait_until(|image| is_cordoned(image, id)).await;
    session
        .cluster
        .spawn(async move { reassignment::drain_while_cordoned(&admin, id, || cluster.image()).await });
    Ok(plan::json(&Empty {}))
}

/// `DELETE brokers/B/drain`: replicas that have not moved stay, and the broker takes new ones again.
pub(crate) async fn cancel<C: Cluster>(session: &Session<C>, name: &str) -> Result<Value, Problem> {
    let id = serving(&session.cluster.image(), name)?;
    // This also ends the work of the node that has begun it.
    reassignment::cancel_drain(&session.admin(), id.0).await?;
    session.wait_until(|image| !is_cordoned(image, id)).await;
    Ok(plan::json(&Empty {}))
}

/// The broker of an address, which has to serve.
fn serving(image: &Image, name: &str) -> Result<BrokerId, Problem> {
    let found = name.parse().ok().and_then(|id| image.broker(BrokerId(id)));
    let broker = found.ok_or_else(|| Problem::not_found(&format!("brokers/{name}")))?;
    if broker.fenced {
        let says = format!("Broker {name} is fenced");
        return Err(Problem::invalid(says).advice(format!("ottla cluster drain {name}")));
    }
    Ok(broker.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Method::Post;
    use crate::tests::{Fake, OPEN, ask};
    use cluster::config::{CORDON_KEY, ResourceKind};
    use cluster::{Record, Registration, Resource};
    use serde_json::json;
    use wire::alter_partition_reassignments::AlterPartitionReassignmentsRequest;

    /// Brokers from id 1 on in these racks. Two topics have two partitions each, all on brokers 1 and 2.
    fn fake(racks: &[&str]) -> Fake {
        let mut fake = Fake::new();
        let first = (**fake.image().broker(BrokerId(1)).unwrap()).clone();
        for (id, rack) in (1..).map(BrokerId).zip(racks) {
            fake.replay(&[Record::RegisterBroker(Registration {
                id,
                rack: Some((*rack).into()),
                ..first.clone()
            })]);
        }
        fake.prepare::<AlterPartitionReassignmentsRequest>(&Default::default());
        fake.accept_configs();
        fake
    }

    fn cordon(fake: &Fake, value: Option<&str>) {
        let resource = Resource { kind: ResourceKind::Broker, name: "2".into() };
        fake.replay_live(&[Record::Config {
            resource,
            key: CORDON_KEY.into(),
            value: value.map(Into::into),
        }]);
    }

    #[test]
    fn a_drain_keeps_the_racks_and_ends_with_the_cordon() {
        let fake = fake(&["a", "b", "a", "b"]);
        let console = fake.console(OPEN);
        let (_, plan) = ask(&console, Post, "brokers/2/drain", &json!({ "dry_run": true }));
        assert_eq!((&plan["to"], &plan["fewer"]), (&json!([[4, 4]]), &json!(0)), "{plan}");
        fake.after(CORDON_KEY, |fake| cordon(fake, Some("*")));
        fake.after("ReassignablePartition", |fake| cordon(fake, None));
        fake.sent();
        assert_eq!(ask(&console, Post, "brokers/2/drain", &json!({ "plan": plan["plan"] })).0, 200);
        let sent = fake.sent();
        assert_eq!(sent.len(), 2, "{sent:?}");
        assert_eq!(
            ["Some([1, 4])", "Some([4, 1])"].map(|replicas| sent[1].matches(replicas).count()),
            [2, 2]
        );
    }

    #[test]
    fn the_plan_counts_the_partitions_that_lose_a_rack() {
        for (racks, count) in [(["a", "b", "a"], 4), (["a", "b", "b"], 0)] {
            let (_, plan) =
                ask(&fake(&racks).console(OPEN), Post, "brokers/2/drain", &json!({ "dry_run": true }));
            assert_eq!((&plan["fewer"], &plan["fewer_racks"]), (&json!(0), &json!(count)), "{racks:?}");
        }
    }

    #[test]
    fn without_another_broker_the_plan_shows_one_replica_less() {
        let console = fake(&["a", "b"]).console(OPEN);
        let (_, plan) = ask(&console, Post, "brokers/2/drain", &json!({ "dry_run": true }));
        assert_eq!((&plan["to"], &plan["fewer"]), (&json!([]), &json!(4)));
        assert_eq!(ask(&console, Post, "brokers/2/drain", &Value::Null).0, 409, "no plan");
    }
}
