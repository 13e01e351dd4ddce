//! Security contexts of MIT Kerberos.

use crate::credentials::{Usage, acquire, reason};
use crate::{Identity, Library};
use auth::sasl::{Refusal, SecurityContext};
use libgssapi::context::{self, ClientCtx, CtxFlags, ServerCtx};
use libgssapi::error::Error;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE, GSS_NT_KRB5_PRINCIPAL};
use libgssapi::util::Buf;
use std::fmt::Debug;

/// `KRB5KRB_AP_ERR_REPEAT`: the replay cache has this authenticator already.
const REPLAY: u32 = (-1_765_328_350_i32).cast_unsigned();

/// The library of the system.
#[derive(Debug)]
pub(crate) struct System;

impl Library for System {
    fn accept(&self, keytab: &str, principal: Option<&str>) -> Result<Box<dyn SecurityContext>, String> {
        let credential = acquire(Usage::Accept, principal, &[(c"keytab", keytab)])
            .map_err(|error| format!("{error}; `klist -k {keytab}` lists the principals of the keytab"))?;
        Ok(Box::new(Context {
            inner: ServerCtx::new(Some(credential)),
            step: |inner, token| inner.step(token, None),
        }))
    }

    fn initiate(
        &self,
        client: &Identity,
        service: &str,
        host: &str,
    ) -> Result<Box<dyn SecurityContext>, String> {
        let principal = client.principal.as_deref();
        let credential = match (&client.keytab, &client.ticket_cache) {
            (Some(keytab), _) => {
                // All connections share their tickets, and the user's own cache stays as it is.
                let cache = format!("MEMORY:{keytab} {}", principal.unwrap_or_default());
                acquire(Usage::Initiate, principal, &[(c"client_keytab", keytab), (c"ccache", &cache)])
            }
            (None, Some(cache)) => acquire(Usage::Initiate, principal, &[(c"ccache", cache)]),
            (None, None) => acquire(Usage::Initiate, principal, &[]),
        };
        let credential = credential.map_err(|error| {
            format!("{error}; run kinit, or check keyTab and principal in sasl.jaas.config")
        })?;
        let target = Name::new(format!("{service}@{host}").as_bytes(), Some(GSS_NT_HOSTBASED_SERVICE));
        let flags = CtxFlags::GSS_C_MUTUAL_FLAG | CtxFlags::GSS_C_INTEG_FLAG;
        Ok(Box::new(Context {
            inner: ClientCtx::new(
                Some(credential),
                target.map_err(|error| reason(&error))?,
                flags,
                Some(GSS_MECH_KRB5),
            ),
            step: |inner, token| inner.step(Some(token).filter(|token| !token.is_empty()), None),
        }))
    }

    fn default_realm(&self) -> Option<String> {
        // The library adds it to a name without a realm.
        let name =
            Name::new(b"any", Some(GSS_NT_KRB5_PRINCIPAL)).ok()?.canonicalize(Some(GSS_MECH_KRB5)).ok()?;
        name.to_string().strip_prefix("any@").map(str::to_owned)
    }
}

type Step<C> = fn(&mut C, &[u8]) -> Result<Option<Buf>, Error>;

/// The context of a server or a client. They differ only in how they take a token.
#[derive(Debug)]
struct Context<C> {
    inner: C,
    step: Step<C>,
}

impl<C: context::SecurityContext + Debug + Send> SecurityContext for Context<C> {
    fn step(&mut self, token: &[u8]) -> Result<Vec<u8>, Refusal> {
        let reply = (self.step)(&mut self.inner, token).map_err(refusal)?;
        Ok(reply.map(|reply| reply.to_vec()).unwrap_or_default())
    }

    fn is_established(&self) -> bool {
        self.inner.is_complete()
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, Refusal> {
        self.inner.wrap(false, message).map(|signed| signed.to_vec()).map_err(refusal)
    }

    fn verify(&mut self, signed: &[u8]) -> Result<Vec<u8>, Refusal> {
        self.inner.unwrap(signed).map(|message| message.to_vec()).map_err(refusal)
    }

    fn client(&self) -> Result<String, Refusal> {
        let name = self.inner.source_name().and_then(|name| name.display_name()).map_err(refusal)?;
        String::from_utf8(name.to_vec())
            .map_err(|_| Refusal::Invalid("the principal is not UTF-8".to_owned()))
    }
}

/// After what looks like a replay, a client can try again with a new authenticator.
fn refusal(error: Error) -> Refusal {
    if error.minor == REPLAY { Refusal::NotYet(reason(&error)) } else { Refusal::Invalid(reason(&error)) }
}
