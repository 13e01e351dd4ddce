//! PeerForm (Ottla's own): nodes form a cluster. A member responds that there is one already.

use super::{Api, NODE, Need};
use wire::peer_form::PeerFormRequest;

pub(crate) struct PeerForm;

impl Api for PeerForm {
    type Request = PeerFormRequest;
    const NEEDS: &'static [Need] = NODE;
}
