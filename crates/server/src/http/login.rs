//! Which user an HTTP request comes from. The users are those of Kafka's listeners: those of SASL/PLAIN and SCRAM send their
//! password (Basic), those of OAUTHBEARER their token (Bearer), and certificates name a user as well.

use super::State;
use super::connections::{HttpClient, Refused, plain};
use auth::sasl::scram::{Credential, ScramMechanism};
use auth::sasl::{PasswordDigest, Refusal};
use auth::{Secret, sasl};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use broker::{Action, Caller, ClientAuthentication, Operation, Principal, ResourceType, Turn, View};
use cluster::config::HTTP_LISTENER;
use hyper::{HeaderMap, StatusCode, header};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

/// Passwords that were right, so that the next request does not have to derive the keys again. An entry counts as long as the
/// user has the same credential.
#[derive(Debug, Default)]
pub(crate) struct KnownPasswords(Mutex<BTreeMap<String, (Arc<Credential>, PasswordDigest)>>);

/// How many there are at most.
const KNOWN_MAX: usize = 10_000;

/// Keys are derived from one password at a time, so that guesses with ever new names take one core at most.
static DERIVATIONS: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(1);

/// The lock that a check of a password holds. Requests of one user from one address have the same, so that each of them knows
/// whether the one before it has failed.
fn lock_of(host: IpAddr, user: &str) -> Arc<tokio::sync::Mutex<()>> {
    type Locks = BTreeMap<(IpAddr, String), Weak<tokio::sync::Mutex<()>>>;
    static LOCKS: Mutex<Locks> = Mutex::new(BTreeMap::new());
    let mut locks = LOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    locks.retain(|_, lock| lock.strong_count() > 0);
    let entry = locks.entry((host, user.to_owned())).or_default();
    let lock = entry.upgrade().unwrap_or_default();
    *entry = Arc::downgrade(&lock);
    lock
}

impl KnownPasswords {
    fn has(&self, user: &str, credential: &Arc<Credential>, digest: PasswordDigest) -> bool {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.get(user).is_some_and(|(own, right)| Arc::ptr_eq(own, credential) && *right == digest)
    }

    fn add(&self, user: &str, credential: Arc<Credential>, digest: PasswordDigest) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.insert(user.to_owned(), (credential, digest));
    }
}

/// What a request says about its user.
enum Claim {
    Password { user: String, password: Secret },
    Token(String),
}

impl State {
    /// The client of a request. A request without a login is one of `User:ANONYMOUS`, unless a certificate names a user.
    pub(super) async fn caller(&self, client: &HttpClient, headers: &HeaderMap) -> Result<Caller, Refused> {
        let view = self.view();
        let Some(value) = headers.get(header::AUTHORIZATION) else {
            return Ok(caller(principal_of_connection(&view, client), client.host));
        };
        if !client.is_encrypted && !client.host.is_loopback() {
            let text = "Passwords and tokens are accepted over https only, except from this machine.\n";
            return Err(Box::new(plain(StatusCode::FORBIDDEN, text)));
        }
        let claim = value.to_str().ok().and_then(claim);
        let checked = match claim {
            Some(Claim::Password { user, password }) => {
                self.check_in_turn(&view, client.host, user, password).await?.map(Principal::user)
            }
            Some(Claim::Token(token)) => check_token(&view, &token, self.clock.now().wall),
            None => None,
        };
        match checked {
            Some(principal) => Ok(caller(principal, client.host)),
            None => {
                let delay = Duration::from_nanos(view.node.config.sasl.failure_delay.as_nanos());
                tokio::time::sleep(delay).await;
                Err(login_needed("The login has failed: wrong user, password or token.\n"))
            }
        }
    }

    /// Whether the credentials that [`Self::caller`] has accepted as those of `principal` are still valid. It derives no keys.
    pub(super) fn still_accepts(
        &self,
        client: &HttpClient,
        headers: &HeaderMap,
        principal: &Principal,
    ) -> bool {
        let view = self.view();
        match headers.get(header::AUTHORIZATION).and_then(|value| claim(value.to_str().ok()?)) {
            Some(Claim::Password { user, password }) => {
                self.is_known(&view, &user, PasswordDigest::of(password.expose()))
            }
            Some(Claim::Token(token)) => check_token(&view, &token, self.clock.now().wall).is_some(),
            None => principal_of_connection(&view, client) == *principal,
        }
    }

    /// Checks a password. After failed logins of the same user from the same address, it has to wait.
    pub(super) async fn check_in_turn(
        &self,
        view: &Arc<View>,
        host: IpAddr,
        user: String,
        password: Secret,
    ) -> Result<Option<String>, Refused> {
        let logins = &self.shared.failed_logins;
        let mut checking = Some(lock_of(host, &user).lock_owned().await);
        let now = self.clock.now().mono;
        let turn = logins.next_turn((host, &user), now);
        if turn != Turn::Now {
            // The pauses keep the checks apart from here on.
            drop(checking.take());
            self.shared.counters.delayed_logins.fetch_add(1, Ordering::Relaxed);
        }
        match turn {
            Turn::Now => {}
            Turn::Later(at) => tokio::time::sleep(Duration::from_nanos(at.since(now).as_nanos())).await,
            Turn::Never => {
                let text = "Too many logins of this user have failed: try again in a few seconds.\n";
                return Err(Box::new(plain(StatusCode::TOO_MANY_REQUESTS, text)));
            }
        }
        // Before the check, which ends if the client disconnects: a response that takes long already says that the password is wrong.
        logins.failed((host, &user), view.node.config.sasl.failure_delay, self.clock.now().mono);
        let checked = self.check_password(view, user.clone(), password).await;
        if checked.is_some() {
            logins.succeeded((host, &user));
        }
        Ok(checked)
    }

    /// Whether a password is known to be right, without deriving its keys.
    pub(super) fn is_known(&self, view: &View, user: &str, digest: PasswordDigest) -> bool {
        let in_file =
            view.node.config.sasl.listeners.iter().filter_map(|listener| listener.passwords.get(user));
        in_file.fold(false, |found, own| found | (*own == digest))
            || credential(view, user).is_some_and(|(_, own)| self.passwords.has(user, &own, digest))
    }

    /// What this node has of the passwords of a user. It is the same on all nodes.
    pub(super) fn proofs(view: &View, user: &str) -> Vec<Secret> {
        let listeners = view.node.config.sasl.listeners.iter();
        let in_file = listeners.filter_map(|listener| Some(listener.passwords.get(user)?.secret()));
        in_file.chain(credential(view, user).map(|(_, own)| own.stored_key.clone())).collect()
    }

    /// Which of these belongs to a password that is right.
    pub(super) fn proof(view: &View, user: &str, digest: PasswordDigest) -> Option<Secret> {
        let mut listeners = view.node.config.sasl.listeners.iter();
        let is_in_file = listeners.any(|listener| listener.passwords.get(user) == Some(&digest));
        if is_in_file { Some(digest.secret()) } else { Some(credential(view, user)?.1.stored_key.clone()) }
    }

    /// The user, if the password is right.
    async fn check_password(&self, view: &Arc<View>, user: String, password: Secret) -> Option<String> {
        let digest = PasswordDigest::of(password.expose());
        if self.is_known(view, &user, digest) {
            return Some(user);
        }
        let own = credential(view, &user);
        // An unknown user takes the time of a wrong password.
        let other = || credential(view, view.image.scram_users.iter().next()?.0);
        let (mechanism, checked) =
            own.clone().or_else(other).unwrap_or_else(|| (ScramMechanism::Sha256, Arc::new(nobody())));
        let turn = DERIVATIONS.acquire().await;
        let is_right = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            checked.is_of(mechanism, &password)
        });
        let is_right = is_right.await;
        let (_, credential) = own.filter(|_| is_right.unwrap_or(false))?;
        self.passwords.add(&user, credential, digest);
        Some(user)
    }

    /// Requires a login if all listeners for clients do. If an ACL names the anonymous user, [`Self::may`] decides for each
    /// resource instead.
    pub(super) fn check_login(&self, caller: &Caller) -> Result<(), Refused> {
        let view = self.view();
        if caller.principal != Principal::ANONYMOUS {
            return Ok(());
        }
        let has_acls =
            view.node.config.authorizer.is_some() && view.image.acls.mentions(&caller.principal.name);
        match view.client_authentication() {
            ClientAuthentication::Required if !has_acls => Err(login_needed("A login is needed.\n")),
            ClientAuthentication::Unknown => {
                Err(Box::new(plain(StatusCode::SERVICE_UNAVAILABLE, "This controller has no broker yet.\n")))
            }
            ClientAuthentication::Required | ClientAuthentication::Optional => Ok(()),
        }
    }

    /// Whether the client of a request has a right. Where clients must authenticate, an anonymous one needs an ACL that names it.
    pub(super) fn may(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        let view = self.view();
        let mut allowed = [false];
        let action = Action { operation, resource, name: Some(name) };
        if caller.principal == Principal::ANONYMOUS && requires_login(&view) {
            return view.is_allowed_by_name(caller, &action);
        }
        view.node.authorizer.authorize(&view.image, caller, &[action], &mut allowed);
        allowed[0]
    }

    /// Checks a right of the client of a request. A client that has not logged in is asked to.
    pub(super) fn authorize(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Result<(), Refused> {
        if self.may(caller, operation, resource, name) {
            return Ok(());
        }
        self.view().node.audit.refused(caller, operation, resource, name);
        Err(lacks(caller, &format!("{operation} on {resource} {name}")))
    }
}

/// The refusal of a client that lacks a permission.
pub(super) fn lacks(caller: &Caller, permission: &str) -> Refused {
    let text = format!("{} lacks the permission {permission}.\n", caller.principal);
    if caller.principal == Principal::ANONYMOUS {
        login_needed(&text)
    } else {
        Box::new(plain(StatusCode::FORBIDDEN, text))
    }
}

/// Whether all listeners for Kafka clients require a login or a certificate.
pub(super) fn requires_login(view: &View) -> bool {
    view.client_authentication() == ClientAuthentication::Required
}

/// The credential of a SCRAM user.
fn credential(view: &View, user: &str) -> Option<(ScramMechanism, Arc<Credential>)> {
    let of = |mechanism| Some((mechanism, view.image.scram_users.credential(user, mechanism)?.clone()));
    ScramMechanism::ALL.into_iter().find_map(of)
}

pub(super) fn caller(principal: Principal, host: IpAddr) -> Caller {
    Caller {
        principal,
        host,
        port: 0,
        listener: HTTP_LISTENER.into(),
        client_id: None,
        software: None,
        node: None,
        replicator: None,
    }
}

fn user_of_certificate(view: &View, subject: &str) -> String {
    let rules = view.node.config.http.tls.as_ref().map(|tls| &tls.principal_rules);
    rules.and_then(|rules| rules.user(subject)).unwrap_or_else(|| subject.to_owned())
}

fn claim(header: &str) -> Option<Claim> {
    let (scheme, value) = header.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(Claim::Token(value.trim().to_owned()));
    }
    let text = BASE64_STANDARD.decode(value.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let at = text.iter().position(|byte| *byte == b':')?;
    let user = String::from_utf8(text[..at].to_vec()).ok()?;
    Some(Claim::Password { user, password: Secret::from(&text[at + 1..]) })
}

fn check_token(view: &View, token: &str, now: base::Timestamp) -> Option<Principal> {
    let listeners = view.node.config.sasl.listeners.iter().filter(|listener| listener.issuer.is_some());
    let check =
        |listener: &cluster::config::SaslListener| match view.node.tokens.check(&listener.name, token, now) {
            Ok(sasl::Bearer { user, groups, .. }) => Some(Principal::with_groups(user, groups)),
            Err(Refusal::Invalid(_) | Refusal::NotYet(_)) => None,
        };
    listeners.into_iter().find_map(check)
}

fn principal_of_connection(view: &View, client: &HttpClient) -> Principal {
    let user = client.subject.as_deref().map(|subject| user_of_certificate(view, subject));
    user.map_or(Principal::ANONYMOUS, Principal::user)
}

/// A credential that no password has.
fn nobody() -> Credential {
    let empty = Secret::from(&[][..]);
    let iterations = sasl::scram::ITERATIONS_MIN;
    Credential { salt: vec![0; 26], stored_key: empty.clone(), server_key: empty, iterations }
}

pub(super) fn login_needed(text: &str) -> Refused {
    let mut response = plain(StatusCode::UNAUTHORIZED, text.to_owned());
    let value = header::HeaderValue::from_static("Basic realm=\"Ottla\", charset=\"UTF-8\"");
    response.headers_mut().insert(header::WWW_AUTHENTICATE, value);
    Box::new(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_may_have_colons() {
        let Some(Claim::Password { user, password }) = claim("basic YTpiOmM=") else { panic!() };
        assert_eq!((&*user, password.expose()), ("a", &b"b:c"[..]));
        assert!(matches!(claim("Bearer x.y.z"), Some(Claim::Token(token)) if token == "x.y.z"));
        assert!(claim("Basic %").is_none() && claim("Digest YTpi").is_none() && claim("Basic").is_none());
    }

    #[test]
    fn a_password_counts_as_known_for_one_credential() {
        let known = KnownPasswords::default();
        let (first, second) = (Arc::new(nobody()), Arc::new(nobody()));
        let digest = PasswordDigest::of(b"secret");
        known.add("alice", first.clone(), digest);
        assert!(known.has("alice", &first, digest));
        assert!(!known.has("alice", &second, digest), "the password was changed");
        assert!(!known.has("alice", &first, PasswordDigest::of(b"wrong")));
        assert!(!known.has("bob", &first, digest));
    }
}
