//! What the APIs of groups have in common: their checks, and commands for the shards of the groups that a request names.

use super::{CoordinatorContext, OnCoordinator, ResponseOf};
use crate::groups::ShardCommands;
use cluster::controller::Refusal;
use coordinator::Token;
use coordinator::group::{Command as GroupCommand, GroupId, Label};
use wire::{ErrorCode, Str};

impl CoordinatorContext<'_> {
    /// Adds a command for the shard of a group, and creates the response; refuses the request if the caller lacks the
    /// row's right on the group.
    pub(crate) fn add_group_command<A: OnCoordinator>(
        &self,
        group: &str,
        part: A::Part,
        commands: &mut ShardCommands<A::Part>,
        command: impl FnOnce(Token) -> GroupCommand,
    ) -> ResponseOf<A> {
        let mut response = ResponseOf::<A>::default();
        match self.access::<A>().group(group) {
            Ok(()) => commands.add(commands.shard_of(group), part, command),
            Err(code) => A::add_reply(self.view, &mut response, part, Err(code)),
        }
        response
    }

    /// Adds a command for each shard of these groups. Groups on which the caller lacks the row's right are refused.
    pub(crate) fn add_group_commands<A: OnCoordinator<Part = Vec<usize>>>(
        &self,
        names: &[Str],
        response: &mut ResponseOf<A>,
        commands: &mut ShardCommands<Vec<usize>>,
        command: fn(Token, Vec<GroupId>) -> GroupCommand,
    ) {
        let access = self.access::<A>();
        for (shard, places) in commands.by_shard(names.iter().map(AsRef::as_ref)) {
            let (allowed, refused): (Vec<_>, Vec<_>) =
                places.into_iter().partition(|at| access.group(&names[*at]).is_ok());
            A::add_reply(self.view, response, refused, Err(ErrorCode::GroupAuthorizationFailed));
            if !allowed.is_empty() {
                let groups = allowed.iter().map(|at| GroupId::from(names[*at].as_str())).collect();
                commands.add(shard, allowed, |token| command(token, groups));
            }
        }
    }
}

/// True if the cluster has finalized a level of a feature. A node that has not read the metadata yet answers that it is not
/// the coordinator: clients give up after `UNSUPPORTED_VERSION`.
pub(super) fn has_feature(image: &cluster::Image, name: &str) -> bool {
    image.features().next().is_none() || image.feature_level(name) > 0
}

/// The refusal for a type of group that the cluster has not switched on.
pub(super) fn switched_off(feature: &str) -> Refusal {
    let message = format!(
        "The feature {feature} is off: once all nodes run this version, run `ottla cluster upgrade --finalize`."
    );
    Refusal { code: ErrorCode::UnsupportedVersion, message }
}

pub(super) fn invalid(message: &str) -> Refusal {
    Refusal { code: ErrorCode::InvalidRequest, message: message.to_owned() }
}

/// The `client.id` of a request, and its address as Java writes it.
pub(super) fn client_of(cx: &CoordinatorContext<'_>) -> (Label, Label) {
    let caller = &cx.raw.caller;
    (caller.client_id.as_deref().unwrap_or_default().into(), format!("/{}", caller.host).as_str().into())
}
