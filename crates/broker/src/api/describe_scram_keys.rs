//! DescribeScramKeys (20008, Ottla's own): the keys of the users of SCRAM, for another cluster that copies them over a link.
//!
//! The keys do not allow a login, but they allow an attacker to guess passwords offline and to impersonate this cluster. They are
//! therefore sent over encrypted connections only, and to users with the right to change passwords only.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use wire::ErrorCode;
use wire::describe_scram_keys::{DescribeScramKeysRequest, DescribeScramKeysResponse, ScramKeys};

const PLAINTEXT: &str =
    "Keys of users are only given out over encrypted connections: use a listener with SASL_SSL or SSL.";

pub(super) struct DescribeScramKeys;

impl Api for DescribeScramKeys {
    type Request = DescribeScramKeysRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
}

impl OnView for DescribeScramKeys {
    fn handle(cx: &ViewContext<'_>, _: DescribeScramKeysRequest) -> Handled<DescribeScramKeysResponse> {
        let refused = |code: ErrorCode, message: &'static str| {
            Handled::Response(DescribeScramKeysResponse {
                error_code: code.code(),
                error_message: Some(message.into()),
                ..DescribeScramKeysResponse::default()
            })
        };
        if let Err(code) = cx.access::<Self>().cluster() {
            return refused(code, code.message());
        }
        let protocol = cx.view.node.config.listeners.protocol(&cx.caller.listener);
        if !protocol.is_some_and(|protocol| protocol.is_tls()) {
            return refused(ErrorCode::PolicyViolation, PLAINTEXT);
        }
        let keys = cx.view.image.scram_users.iter().map(|(user, mechanism, credential)| ScramKeys {
            user: (&**user).into(),
            mechanism: mechanism as i8,
            salt: credential.salt.clone().into(),
            stored_key: credential.stored_key.expose().to_vec().into(),
            server_key: credential.server_key.expose().to_vec().into(),
            iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
            ..ScramKeys::default()
        });
        Handled::Response(DescribeScramKeysResponse {
            keys: keys.collect(),
            ..DescribeScramKeysResponse::default()
        })
    }
}
