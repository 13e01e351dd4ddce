//! DescribeUserScramCredentials (50): which users of SCRAM there are, with mechanisms and iterations; never keys or salts.

use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use std::collections::BTreeMap;
use wire::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult, UserName,
};
use wire::{ErrorCode, Str};

pub(super) struct DescribeUserScramCredentials;

impl Api for DescribeUserScramCredentials {
    type Request = DescribeUserScramCredentialsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Cluster)];
}

impl OnView for DescribeUserScramCredentials {
    fn handle(
        cx: &ViewContext<'_>,
        request: DescribeUserScramCredentialsRequest,
    ) -> Handled<DescribeUserScramCredentialsResponse> {
        let named = request.users.unwrap_or_default();
        if let Err(code) = cx.access::<Self>().cluster() {
            return Handled::Response(DescribeUserScramCredentialsResponse {
                error_code: code as i16,
                error_message: Some(code.message().into()),
                results: named.iter().map(|_| refused(Str::EMPTY, code, code.message().into())).collect(),
                ..DescribeUserScramCredentialsResponse::default()
            });
        }
        let mut known: BTreeMap<&str, Vec<CredentialInfo>> = BTreeMap::new();
        for (user, mechanism, credential) in cx.view.image.scram_users.iter() {
            known.entry(user).or_default().push(CredentialInfo {
                mechanism: mechanism as i8,
                iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
                ..CredentialInfo::default()
            });
        }
        let results = match &*named {
            [] => known.into_iter().map(|(user, infos)| described(user.into(), infos)).collect(),
            named => describe(named, &known),
        };
        Handled::Response(DescribeUserScramCredentialsResponse {
            results,
            ..DescribeUserScramCredentialsResponse::default()
        })
    }
}

/// Describes users by name, each once.
fn describe(
    named: &[UserName],
    known: &BTreeMap<&str, Vec<CredentialInfo>>,
) -> Vec<DescribeUserScramCredentialsResult> {
    let mut counts: BTreeMap<&Str, usize> = BTreeMap::new();
    named.iter().for_each(|user| *counts.entry(&user.name).or_default() += 1);
    let result = |(name, count): (&Str, usize)| match known.get(name.as_str()) {
        _ if count > 1 => {
            let text = "Cannot describe SCRAM credentials for the same user twice in a single request: ";
            refused(name.clone(), ErrorCode::DuplicateResource, format!("{text}{name}"))
        }
        Some(infos) => described(name.clone(), infos.clone()),
        None => {
            let text = "Attempt to describe a user credential that does not exist: ";
            refused(name.clone(), ErrorCode::ResourceNotFound, format!("{text}{name}"))
        }
    };
    counts.into_iter().map(result).collect()
}

fn described(user: Str, credential_infos: Vec<CredentialInfo>) -> DescribeUserScramCredentialsResult {
    DescribeUserScramCredentialsResult {
        user,
        credential_infos,
        ..DescribeUserScramCredentialsResult::default()
    }
}

fn refused(user: Str, code: ErrorCode, message: String) -> DescribeUserScramCredentialsResult {
    DescribeUserScramCredentialsResult {
        user,
        error_code: code as i16,
        error_message: Some(message.into()),
        ..DescribeUserScramCredentialsResult::default()
    }
}
