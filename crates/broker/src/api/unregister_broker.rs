//! UnregisterBroker (64): removes a broker that will not return. A broker with the only copy of a partition is refused;
//! Apache Kafka removes it, and the partition with it.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext};
use base::BrokerId;
use cluster::controller::{Command, Reply};
use wire::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};

pub(super) struct UnregisterBroker;

impl Api for UnregisterBroker {
    type Request = UnregisterBrokerRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for UnregisterBroker {
    fn command(_: &ViewContext<'_>, request: UnregisterBrokerRequest) -> Handled<ResponseOf<Self>> {
        Handled::Command(Command::UnregisterBroker { id: BrokerId(request.broker_id) })
    }

    fn response(_: &ViewContext<'_>, _: UnregisterBrokerRequest, reply: Reply) -> UnregisterBrokerResponse {
        match reply {
            Reply::Done(outcome) => {
                let (error_code, error_message) = super::outcome(&outcome);
                UnregisterBrokerResponse { error_code, error_message, ..UnregisterBrokerResponse::default() }
            }
            other @ (Reply::Created(_)
            | Reply::Deleted(_)
            | Reply::Changed(_)
            | Reply::AclsDeleted(_)
            | Reply::ProducerIds { .. }
            | Reply::Registered { .. }
            | Reply::Heartbeat(_)
            | Reply::Expired(_)
            | Reply::Partitions(_)
            | Reply::Elected(_)
            | Reply::TrafficPlan(_)
            | Reply::Delegation(_)
            | Reply::Balanced { .. }) => UnregisterBrokerResponse {
                error_code: super::refusal_code(&other) as i16,
                ..UnregisterBrokerResponse::default()
            },
        }
    }
}
