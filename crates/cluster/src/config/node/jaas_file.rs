//! A JAAS file as settings: its section `KafkaServer`, or `LISTENER.KafkaServer`, stands for the keys
//! `listener.name.LISTENER.MECHANISM.sasl.jaas.config` that are not set.

use super::listeners::{listeners, names, protocol};
use crate::config::getter::Getter;
use crate::config::{Layers, Overrides};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use auth::jaas::{JaasFile, LoginModule};
use auth::sasl::Mechanism;

const SECTION: &str = "KafkaServer";

/// The settings that a JAAS file adds to those of a node.
#[must_use]
pub fn jaas_settings(file: &JaasFile, fixed: &Overrides) -> Overrides {
    let none = Overrides::new();
    let get = &Getter { layers: &Layers { broker: &none, cluster: &none, fixed } };
    let own = listeners(get, "listeners").unwrap_or_default().into_iter().map(|listener| listener.name);
    let all = own.chain(names(get, "controller.listener.names").into_iter().take(1));
    let with_login: Vec<String> =
        all.filter(|name| protocol(get, name).is_ok_and(|protocol| protocol.is_sasl())).collect();
    let mut added = Overrides::new();
    for listener in with_login.iter().map(|name| name.to_ascii_lowercase()) {
        let modules = file.section(&format!("{listener}.{SECTION}")).or_else(|| file.section(SECTION));
        for mechanism in Mechanism::ALL {
            let key = format!(
                "listener.name.{listener}.{}.sasl.jaas.config",
                mechanism.name().to_ascii_lowercase()
            );
            if let Some(module) =
                module_of(modules.unwrap_or_default(), mechanism).filter(|_| !fixed.contains_key(&key))
            {
                added.insert(key, module.to_text());
            }
        }
    }
    added
}

fn module_of(modules: &[LoginModule], mechanism: Mechanism) -> Option<&LoginModule> {
    let class = match mechanism {
        Mechanism::Plain => "PlainLoginModule",
        Mechanism::Scram(_) => "ScramLoginModule",
        Mechanism::OAuthBearer => "OAuthBearerLoginModule",
        Mechanism::Gssapi => "Krb5LoginModule",
    };
    let own = modules.iter().find(|module| module.class.ends_with(class));
    // In Java, the modules of a section share their account, and that is all that SCRAM needs.
    let with_account = || own.into_iter().chain(modules).find(|module| module.account().is_some());
    if matches!(mechanism, Mechanism::Scram(_)) { with_account() } else { own }
}
