//! RestoreMetadata (20019, Ottla's own): writes the parts of a backup that no request of Kafka can.
//!
//! A restored job keeps its owner. Alter on the cluster allows that, because it also allows to set that user's password.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use auth::sasl::scram::{Credential, ScramMechanism};
use base::{LeaderEpoch, ProducerId, TopicId};
use cluster::Resource;
use cluster::config::{Overrides, ResourceKind, secret_place};
use cluster::controller::{Command, Outcome, Refusal, Reply, Restoration};
use wire::ErrorCode;
use wire::restore_metadata::{RestoreMetadataRequest, RestoreMetadataResponse, RestoredCredential};

pub(super) struct RestoreMetadata;

impl Api for RestoreMetadata {
    type Request = RestoreMetadataRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnController for RestoreMetadata {
    fn command(cx: &ViewContext<'_>, request: RestoreMetadataRequest) -> Handled<ResponseOf<Self>> {
        match restoration(cx, &request) {
            Ok(restoration) => Handled::Command(Command::Restore(Box::new(restoration))),
            Err(refusal) => Handled::Response(response(&Err(refusal))),
        }
    }

    fn response(_: &ViewContext<'_>, _: RestoreMetadataRequest, reply: Reply) -> RestoreMetadataResponse {
        response(&if let Reply::Done(done) = reply { done } else { Err(super::refusal_code(&reply).into()) })
    }
}

fn response(done: &Outcome<()>) -> RestoreMetadataResponse {
    let (error_code, error_message) = outcome(done);
    RestoreMetadataResponse { error_code, error_message, ..RestoreMetadataResponse::default() }
}

fn restoration(cx: &ViewContext<'_>, request: &RestoreMetadataRequest) -> Outcome<Restoration> {
    // Nothing is decrypted for a client without the permission.
    cx.access::<RestoreMetadata>().cluster()?;
    let epochs =
        request.topics.iter().map(|topic| (TopicId(topic.topic_id), LeaderEpoch(topic.leader_epoch)));
    Ok(Restoration {
        next_producer_id: ProducerId(request.next_producer_id),
        epochs: epochs.collect(),
        credentials: request.credentials.iter().map(credential).collect::<Outcome<_>>()?,
        resource: (request.resource_type != 0).then(|| resource(cx, request)).transpose()?,
    })
}

fn credential(keys: &RestoredCredential) -> Outcome<(String, ScramMechanism, Credential)> {
    let mechanism = ScramMechanism::from_wire(keys.mechanism).ok_or(ErrorCode::UnsupportedSaslMechanism)?;
    let credential = Credential {
        salt: keys.salt.to_vec(),
        stored_key: keys.stored_key[..].into(),
        server_key: keys.server_key[..].into(),
        iterations: u32::try_from(keys.iterations).unwrap_or(0),
    };
    Ok((keys.user.to_string(), mechanism, credential))
}

fn resource(cx: &ViewContext<'_>, request: &RestoreMetadataRequest) -> Outcome<(Resource, Overrides)> {
    let kind = ResourceKind::from_wire(request.resource_type).ok_or(ErrorCode::InvalidRequest)?;
    let name = request.resource_name.as_str();
    let set: Overrides =
        request.configs.iter().map(|one| (one.key.to_string(), one.value.to_string())).collect();
    for (key, value) in &set {
        if let Some(place) = secret_place(kind, name, key)
            && let Err(reason) = cx.view.node.encryption.decrypt(&place, value)
        {
            let message = format!("{key} cannot be decrypted: {reason}.");
            return Err(Refusal { code: ErrorCode::UnacceptableCredential, message });
        }
    }
    Ok((Resource { kind, name: name.into() }, set))
}
