//! The hosts that a rule is about.

use super::ANY_NAME;
use core::net::IpAddr;

/// The hosts that a rule is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostPattern {
    /// Every host.
    Any,
    /// One address.
    Address(IpAddr),
    /// The addresses that have the first bits of this one (KIP-1276).
    Network {
        /// Its other bits mean nothing.
        address: IpAddr,
        /// How many bits count.
        bits: u8,
    },
    /// None at all: Kafka accepts every text, but only an address matches a client.
    Nothing,
}

impl HostPattern {
    /// Reads the host of a rule.
    #[must_use]
    pub fn new(text: &str) -> Self {
        if text == ANY_NAME {
            return Self::Any;
        }
        match text.split_once('/') {
            Some(_) => Self::network(text).unwrap_or(Self::Nothing),
            None => {
                text.parse().map_or(Self::Nothing, |address: IpAddr| Self::Address(address.to_canonical()))
            }
        }
    }

    /// Reads `ADDRESS/BITS`.
    #[must_use]
    pub fn network(text: &str) -> Option<Self> {
        let (address, bits) = text.split_once('/')?;
        let address: IpAddr = address.parse().ok()?;
        let bits_max = if address.is_ipv4() { 32 } else { 128 };
        let is_number = !bits.is_empty() && bits.bytes().all(|byte| byte.is_ascii_digit());
        let bits = bits.parse().ok().filter(|bits| is_number && *bits <= bits_max)?;
        Some(Self::Network { address, bits })
    }

    /// True for the address of a client that the rule is about.
    #[must_use]
    pub fn matches(&self, host: IpAddr) -> bool {
        match self {
            Self::Any => true,
            Self::Address(address) => *address == host,
            Self::Network { address: IpAddr::V4(network), bits } => match host {
                IpAddr::V4(host) => {
                    let differing = network.to_bits() ^ host.to_bits();
                    differing.leading_zeros() >= u32::from(*bits)
                }
                IpAddr::V6(_) => false,
            },
            Self::Network { address: IpAddr::V6(network), bits } => match host {
                IpAddr::V6(host) => {
                    let differing = network.to_bits() ^ host.to_bits();
                    differing.leading_zeros() >= u32::from(*bits)
                }
                IpAddr::V4(_) => false,
            },
            Self::Nothing => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, host: &str) -> bool {
        HostPattern::new(pattern).matches(host.parse().unwrap())
    }

    #[test]
    fn a_network_has_the_addresses_that_begin_with_its_bits() {
        for (pattern, inside, outside) in [
            ("10.1.0.0/16", "10.1.255.7", "10.2.0.0"),
            ("10.1.2.3/32", "10.1.2.3", "10.1.2.2"),
            ("0.0.0.0/0", "255.1.2.3", "::1"),
            ("2001:db8::/33", "2001:db8:7fff::1", "2001:db8:8000::1"),
            ("::/0", "::1", "10.0.0.1"),
        ] {
            assert!(matches(pattern, inside), "{inside} is in {pattern}");
            assert!(!matches(pattern, outside), "{outside} is not in {pattern}");
        }
    }

    #[test]
    fn one_address_has_several_spellings() {
        assert!(matches("0:0:0:0:0:0:0:1", "::1"), "as Java writes it");
        assert!(matches("::ffff:10.0.0.1", "10.0.0.1"));
        assert!(!matches("10.0.0.1", "10.0.0.2"));
        assert!(matches("*", "10.0.0.1"));
    }

    #[test]
    fn what_is_no_address_matches_nothing() {
        for text in ["", "localhost", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/+8", "::/129", "10.0.0/8", "/8"] {
            assert_eq!(HostPattern::new(text), HostPattern::Nothing, "{text}");
        }
    }
}
