//! Protects the console from the pages of other sites, which a user's browser may have open.

use super::problem::Problem;
use std::net::IpAddr;

/// The header that every change has. Forms of other sites cannot send it.
pub const MARKER: &str = "ottla-console";

/// The headers of a request that name the site it comes from.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin<'a> {
    /// The header `Host`.
    pub host: Option<&'a str>,
    /// The header `Origin`, which browsers send with changes.
    pub origin: Option<&'a str>,
    /// The header `Sec-Fetch-Site`.
    pub fetch_site: Option<&'a str>,
    /// Whether the header [`MARKER`] is there.
    pub is_marked: bool,
}

/// Checks where a request comes from. `is_open` says that no login is needed: then only `localhost` and addresses are accepted as
/// hosts, because any site can let its own name point to this machine.
pub(crate) fn check(from: Origin<'_>, is_change: bool, is_open: bool) -> Result<(), Problem> {
    let host = from.host.unwrap_or_default();
    if is_open && !is_address(host) {
        let text = format!("Without logins, the console is not served under the name {host}");
        return Err(
            Problem::refused("HOST_NOT_ALLOWED", text).advice("Use localhost or the address of the broker")
        );
    }
    if from.fetch_site.is_some_and(|site| site == "cross-site") && is_change {
        return Err(Problem::refused("ORIGIN_NOT_ALLOWED", "The request comes from another site"));
    }
    if !is_change {
        return Ok(());
    }
    if !from.is_marked {
        return Err(Problem::refused("HEADER_MISSING", "Changes need the header Ottla-Console: 1"));
    }
    let is_own = |origin: &str| origin.split_once("://").is_some_and(|(_, authority)| authority == host);
    match from.origin {
        Some(origin) if !is_own(origin) => {
            Err(Problem::refused("ORIGIN_NOT_ALLOWED", format!("The request comes from {origin}")))
        }
        // Programs other than browsers send none.
        Some(_) | None => Ok(()),
    }
}

fn is_address(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_allowed(from: Origin<'_>, is_change: bool, is_open: bool) -> bool {
        check(from, is_change, is_open).is_ok()
    }

    #[test]
    fn without_a_login_no_name_is_a_host_that_sites_can_choose() {
        for host in ["localhost:8080", "127.0.0.1:8080", "[::1]:8080", "LOCALHOST", "10.0.0.1"] {
            assert!(is_allowed(Origin { host: Some(host), ..Origin::default() }, false, true), "{host}");
        }
        for host in ["evil.example:8080", "localhost.evil.example", ""] {
            let from = Origin { host: Some(host), ..Origin::default() };
            assert!(!is_allowed(from, false, true), "{host}");
            assert!(is_allowed(from, false, false), "{host}");
        }
    }

    #[test]
    fn changes_come_from_the_own_pages() {
        let own = Origin {
            host: Some("kafka.shop:8443"),
            origin: Some("https://kafka.shop:8443"),
            fetch_site: Some("same-origin"),
            is_marked: true,
        };
        assert!(is_allowed(own, true, false));
        assert!(is_allowed(Origin { origin: None, fetch_site: None, ..own }, true, false), "curl");
        assert!(!is_allowed(Origin { is_marked: false, ..own }, true, false));
        assert!(!is_allowed(Origin { origin: Some("https://evil.example"), ..own }, true, false));
        assert!(!is_allowed(Origin { origin: Some("null"), ..own }, true, false));
        assert!(!is_allowed(Origin { fetch_site: Some("cross-site"), ..own }, true, false));
    }
}
