//! Logouts that count on all nodes. The metadata has a mark of each user's last logout, and a ticket can be decrypted only with the
//! mark that it was issued under. So a logout ends all tickets of its user, needs no clock, and stores one value per user.

use crate::process::clock::entropy;
use admin::Gateway;
use auth::Secret;
use base::Span;
use broker::View;
use client::{Admin, AlterOp, ConfigResource};
use cluster::config::ResourceKind;

const LOGOUT_KEY: &str = "last.logout";
const TIMEOUT: Span = Span::from_secs(10);

/// The proof of a password, combined with the mark of the user's last logout.
pub(super) fn since_last_logout(view: &View, user: &str, proof: &Secret) -> Secret {
    let stored = view.image.overrides(ResourceKind::ConsoleUser, user);
    let mark = stored.and_then(|set| set.get(LOGOUT_KEY)).map_or("", String::as_str);
    Secret::from([proof.expose(), mark.as_bytes()].concat())
}

/// Ends the tickets of a user on all nodes. Below level 17 it does nothing, because older nodes cannot read the mark.
pub(super) async fn store(view: &View, as_node: Gateway, user: &str) -> Result<(), String> {
    if !view.image.has_level_17() {
        return Ok(());
    }
    let mark: [u8; 16] = entropy().map_err(|error| error.to_string())?;
    let admin = Admin::over(as_node, TIMEOUT);
    let resource = ConfigResource::Other(ResourceKind::ConsoleUser as i8, user.to_owned());
    let change = (LOGOUT_KEY.to_owned(), AlterOp::Set(hex::encode(mark)));
    admin.alter_configs(&resource, &[change]).await.map_err(|error| error.to_string())
}
