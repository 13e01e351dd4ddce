//! Credentials from a named keytab or cache. This needs `unsafe` code: `libgssapi` reads only the keytab that an
//! environment variable names, and each listener and each link can have its own.

use libgssapi::credential::Cred;
use libgssapi::error::{Error, MajorFlags};
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL};
use libgssapi_sys as sys;
use std::ffi::{CStr, CString};
use std::ptr::null_mut;

/// What credentials are for. The numbers are those of RFC 2744.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Usage {
    Initiate = 1,
    Accept = 2,
}

/// Acquires credentials for Kerberos and no other mechanism. `store` has options such as `keytab` and `ccache`.
#[expect(unsafe_code, reason = "libgssapi does not wrap gss_acquire_cred_from")]
pub(crate) fn acquire(
    usage: Usage,
    principal: Option<&str>,
    store: &[(&CStr, &str)],
) -> Result<Cred, String> {
    let values = store.iter().map(|(_, value)| CString::new(*value).map_err(|error| error.to_string()));
    let values: Vec<CString> = values.collect::<Result<_, _>>()?;
    let element = |((key, _), value): (&(&CStr, &str), &CString)| sys::gss_key_value_element_desc {
        key: key.as_ptr(),
        value: value.as_ptr(),
    };
    let mut elements: Vec<_> = store.iter().zip(&values).map(element).collect();
    let set = sys::gss_key_value_set_desc { count: length(&elements), elements: elements.as_mut_ptr() };
    let (mut mechanism, mut name_type) = (oid(&GSS_MECH_KRB5), oid(&GSS_NT_KRB5_PRINCIPAL));
    let mut mechanisms = sys::gss_OID_set_desc { count: 1, elements: &raw mut mechanism };
    let (mut minor, mut name, mut credential) = (0, null_mut(), null_mut());
    // SAFETY: All pointers are null where RFC 2744 allows it, or refer to values that live until this function returns. The library
    // does not write to its inputs and keeps no pointer to them. `name` is released once, and `Cred` is the only owner of `credential`.
    unsafe {
        if let Some(principal) = principal {
            let mut text =
                sys::gss_buffer_desc { length: principal.len(), value: principal.as_ptr().cast_mut().cast() };
            let major =
                sys::gss_import_name(&raw mut minor, &raw mut text, &raw mut name_type, &raw mut name);
            check(major, minor)?;
        }
        let major = sys::gss_acquire_cred_from(
            &raw mut minor,
            name,
            sys::_GSS_C_INDEFINITE,
            &raw mut mechanisms,
            usage as sys::gss_cred_usage_t,
            if store.is_empty() { std::ptr::null() } else { &raw const set },
            &raw mut credential,
            null_mut(),
            null_mut(),
        );
        let acquired = check(major, minor).map(|()| Cred::from_c(credential));
        sys::gss_release_name(&raw mut minor, &raw mut name);
        acquired
    }
}

fn oid(bytes: &'static [u8]) -> sys::gss_OID_desc {
    sys::gss_OID_desc { length: length(bytes), elements: bytes.as_ptr().cast_mut().cast() }
}

fn length<T>(items: &[T]) -> u32 {
    u32::try_from(items.len()).expect("OIDs and lists of options are short")
}

fn check(major: u32, minor: u32) -> Result<(), String> {
    match major {
        sys::GSS_S_COMPLETE => Ok(()),
        _ => Err(reason(&Error { major: MajorFlags::from_bits_retain(major), minor })),
    }
}

/// The informative part of an error. Two general codes have a specific one in parentheses; the others have "Success" there.
pub(crate) fn reason(error: &Error) -> String {
    let text = error.to_string();
    let (general, specific) =
        text.strip_suffix(')').and_then(|text| text.split_once(" (")).unwrap_or((&text, &text));
    let has_specific = [sys::_GSS_S_FAILURE, sys::_GSS_S_NO_CRED].contains(&error.major.bits());
    let reason = if has_specific { specific } else { general };
    // Parts of a ticket can be in it, and must not forge lines of the log.
    reason.replace(char::is_control, " ")
}
