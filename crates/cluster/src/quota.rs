//! Client quotas (KIP-13, KIP-546): limits for users, client ids and addresses, and which of them applies to a client.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::net::IpAddr;
use rpds::RedBlackTreeMapSync as Map;

/// A name; `None` stands for the default, which applies to all names without a limit of their own.
pub type QuotaName = Option<Arc<str>>;

/// The clients that a limit is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaEntity {
    /// A user.
    User(QuotaName),
    /// A client id, whichever user it belongs to.
    ClientId(QuotaName),
    /// A client id of a user.
    UserAndClientId(QuotaName, QuotaName),
    /// The clients at an address.
    Ip(QuotaName),
}

/// Kafka's names of the types of entities.
pub const USER: &str = "user";
/// See [`USER`].
pub const CLIENT_ID: &str = "client-id";
/// See [`USER`].
pub const IP: &str = "ip";

impl QuotaEntity {
    /// The entity with these types and names. If a type is repeated, its last name counts, as in Kafka.
    ///
    /// # Errors
    /// Says what is wrong.
    pub fn of<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Result<Self, String> {
        let (mut user, mut client_id, mut ip) = (None, None, None);
        for (kind, name) in parts {
            let place = match kind {
                USER => &mut user,
                CLIENT_ID => &mut client_id,
                IP => &mut ip,
                _ => return Err(format!("Unhandled client quota entity type: {kind}")),
            };
            if name == Some("") {
                return Err(format!("Empty {kind} not supported"));
            }
            *place = Some(name.map(Arc::from));
        }
        match (user, client_id, ip) {
            (None, None, None) => Err("Invalid empty client quota entity".into()),
            (Some(user), None, None) => Ok(Self::User(user)),
            (None, Some(client_id), None) => Ok(Self::ClientId(client_id)),
            (Some(user), Some(client_id), None) => Ok(Self::UserAndClientId(user, client_id)),
            (None, None, Some(ip)) => match &ip {
                Some(name) if name.parse::<IpAddr>().is_err() => Err(format!("{name} is not an IP address.")),
                Some(_) | None => Ok(Self::Ip(ip)),
            },
            (_, _, Some(_)) => Err("An IP address cannot be combined with a user or a client id.".into()),
        }
    }

    /// Its types and names.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        let (first, second) = match self {
            Self::User(user) => ((USER, user), None),
            Self::ClientId(client_id) => ((CLIENT_ID, client_id), None),
            Self::UserAndClientId(user, client_id) => ((USER, user), Some((CLIENT_ID, client_id))),
            Self::Ip(ip) => ((IP, ip), None),
        };
        core::iter::once(first).chain(second).map(|(kind, name)| (kind, name.as_deref()))
    }
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (kind, name)) in self.parts().enumerate() {
            let space = if at == 0 { "" } else { " " };
            write!(f, "{space}{kind} {}", name.unwrap_or("*"))?;
        }
        Ok(())
    }
}

/// What a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaKey {
    /// Bytes per second of Produce requests.
    ProducerByteRate,
    /// Bytes per second of Fetch responses.
    ConsumerByteRate,
    /// The time of the threads that handle requests, as a percentage of one thread.
    RequestPercentage,
    /// Partitions per second that are created or deleted (KIP-599).
    ControllerMutationRate,
    /// New connections per second from an address (KIP-612).
    ConnectionCreationRate,
}

impl QuotaKey {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
        Self::ControllerMutationRate,
        Self::ConnectionCreationRate,
    ];

    /// Kafka's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ControllerMutationRate => "controller_mutation_rate",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    /// The key of this name.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|key| key.name() == name)
    }

    /// The greatest value if only whole numbers are allowed.
    const fn whole_max(self) -> Option<f64> {
        match self {
            Self::ProducerByteRate | Self::ConsumerByteRate => Some(9_223_372_036_854_775_807.0),
            Self::ConnectionCreationRate => Some(2_147_483_647.0),
            Self::RequestPercentage | Self::ControllerMutationRate => None,
        }
    }
}

/// The value of a quota, which is greater than zero.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct QuotaLimit(f64);

/// A limit is greater than zero, so it is never NaN.
impl Eq for QuotaLimit {}

impl QuotaLimit {
    /// `None` if the value is not greater than zero.
    #[must_use]
    pub fn new(value: f64) -> Option<Self> {
        (value > 0.0).then_some(Self(value))
    }

    /// The value.
    #[must_use]
    pub const fn get(self) -> f64 {
        self.0
    }

    /// Checks a value for the key of an entity.
    ///
    /// # Errors
    /// Says what is wrong.
    pub fn check(entity: &QuotaEntity, key: &str, value: f64) -> Result<(QuotaKey, Self), String> {
        let is_for_ip = matches!(entity, QuotaEntity::Ip(_));
        let fits = |key: &QuotaKey| (*key == QuotaKey::ConnectionCreationRate) == is_for_ip;
        let known =
            QuotaKey::of(key).filter(fits).ok_or_else(|| format!("Invalid configuration key {key}"))?;
        let limit = Self::new(value).ok_or_else(|| format!("Quota {key} must be greater than 0"))?;
        match known.whole_max() {
            Some(max) if value > max => Err(format!("Proposed value for {key} is too large.")),
            Some(_) if value % 1.0 > 1e-6 => Err(format!("{key} cannot be a fractional value.")),
            Some(_) | None => Ok((known, limit)),
        }
    }
}

/// All limits, by key. A key without limits is absent, so that it costs nothing to check it.
#[derive(Clone, Debug, Default)]
pub struct Quotas(Map<QuotaKey, Map<QuotaEntity, QuotaLimit>>);

impl Quotas {
    /// True if there are no limits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if there is any limit for the key.
    #[must_use]
    pub fn has(&self, key: QuotaKey) -> bool {
        !self.0.is_empty() && self.0.contains_key(&key)
    }

    /// The limit of exactly this entity.
    #[must_use]
    pub fn get(&self, entity: &QuotaEntity, key: QuotaKey) -> Option<QuotaLimit> {
        self.0.get(&key)?.get(entity).copied()
    }

    /// The limit that applies to a client, and the clients that share it with this one. The most specific entity counts,
    /// and users count more than client ids.
    #[must_use]
    pub fn limit_of(&self, key: QuotaKey, user: &str, client_id: &str) -> Option<(QuotaEntity, QuotaLimit)> {
        use QuotaEntity::{ClientId, User, UserAndClientId};
        let limits = self.0.get(&key)?;
        let (user, client_id): (QuotaName, QuotaName) = (Some(user.into()), Some(client_id.into()));
        let both = UserAndClientId(user.clone(), client_id.clone());
        let in_order = [
            (both.clone(), &both),
            (UserAndClientId(user.clone(), None), &both),
            (User(user.clone()), &User(user.clone())),
            (UserAndClientId(None, client_id.clone()), &both),
            (UserAndClientId(None, None), &both),
            (User(None), &User(user)),
            (ClientId(client_id.clone()), &ClientId(client_id.clone())),
            (ClientId(None), &ClientId(client_id)),
        ];
        let applies = |(entity, sharing): &(QuotaEntity, &QuotaEntity)| {
            Some(((*sharing).clone(), *limits.get(entity)?))
        };
        in_order.iter().find_map(applies)
    }

    /// The most connections per second from an address.
    #[must_use]
    pub fn connection_rate(&self, ip: IpAddr) -> Option<QuotaLimit> {
        let limits = self.0.get(&QuotaKey::ConnectionCreationRate)?;
        let is_own =
            |entity: &&QuotaEntity| matches!(entity, QuotaEntity::Ip(Some(name)) if name.parse() == Ok(ip));
        let own = limits.keys().find(is_own).unwrap_or(&QuotaEntity::Ip(None));
        limits.get(own).copied()
    }

    /// The limits of all entities.
    #[must_use]
    pub fn by_entity(&self) -> BTreeMap<&QuotaEntity, BTreeMap<QuotaKey, QuotaLimit>> {
        let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (key, limits) in &self.0 {
            for (entity, limit) in limits {
                all.entry(entity).or_default().insert(*key, *limit);
            }
        }
        all
    }

    pub(crate) fn replay(&mut self, entity: &QuotaEntity, key: QuotaKey, limit: Option<QuotaLimit>) {
        let mut limits = self.0.get(&key).cloned().unwrap_or_default();
        match limit {
            Some(limit) => limits.insert_mut(entity.clone(), limit),
            None => drop(limits.remove_mut(entity)),
        }
        if limits.is_empty() {
            self.0.remove_mut(&key);
        } else {
            self.0.insert_mut(key, limits);
        }
    }

    /// All limits, ordered by key and entity.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (QuotaKey, &QuotaEntity, QuotaLimit)> {
        self.0.iter().flat_map(|(key, limits)| limits.iter().map(|(entity, limit)| (*key, entity, *limit)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn the_most_specific_limit_counts_and_users_before_client_ids() {
        let key = QuotaKey::ProducerByteRate;
        // From the least specific to the most: each takes precedence over all before it.
        let entities: [&[(&str, Option<&str>)]; 8] = [
            &[(CLIENT_ID, None)],
            &[(CLIENT_ID, Some("c"))],
            &[(USER, None)],
            &[(USER, None), (CLIENT_ID, None)],
            &[(USER, None), (CLIENT_ID, Some("c"))],
            &[(USER, Some("u"))],
            &[(USER, Some("u")), (CLIENT_ID, None)],
            &[(USER, Some("u")), (CLIENT_ID, Some("c"))],
        ];
        let sharing = ["c", "c", "u", "uc", "uc", "u", "uc", "uc"];
        let mut quotas = Quotas::default();
        assert_eq!(quotas.limit_of(key, "u", "c"), None);
        for ((value, entity), sharing) in (1_u8..).zip(entities).zip(sharing) {
            let entity = QuotaEntity::of(entity.iter().copied()).unwrap();
            quotas.replay(&entity, key, QuotaLimit::new(f64::from(value)));
            let (shared, limit) = quotas.limit_of(key, "u", "c").unwrap();
            let names: String = shared.parts().filter_map(|(_, name)| name).collect();
            assert_eq!((limit.get(), &*names), (f64::from(value), sharing));
            assert_eq!(quotas.limit_of(QuotaKey::ConsumerByteRate, "u", "c"), None);
        }
        let all: Vec<QuotaEntity> = quotas.by_entity().into_keys().cloned().collect();
        all.iter().for_each(|entity| quotas.replay(entity, key, None));
        assert!(!quotas.has(key) && all.len() == 8);
    }

    #[test]
    fn an_address_has_its_own_limit_or_the_default() {
        let mut quotas = Quotas::default();
        let rate =
            |quotas: &Quotas, ip: &str| quotas.connection_rate(ip.parse().unwrap()).map(QuotaLimit::get);
        quotas.replay(
            &QuotaEntity::Ip(Some("::1".into())),
            QuotaKey::ConnectionCreationRate,
            QuotaLimit::new(1.0),
        );
        assert_eq!(rate(&quotas, "10.0.0.1"), None);
        quotas.replay(&QuotaEntity::Ip(None), QuotaKey::ConnectionCreationRate, QuotaLimit::new(2.0));
        assert_eq!((rate(&quotas, "::1"), rate(&quotas, "10.0.0.1")), (Some(1.0), Some(2.0)));
    }
}
