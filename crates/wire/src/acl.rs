//! The words of Kafka's access control lists, with the numbers that requests and stored records have for them.
//!
//! What a filter leaves open, Kafka's `ANY`, is `None` here and [`ANY`] on the wire. Numbers that Kafka 4.4 does not have
//! are none of these words.

use crate::ErrorCode;

/// The number of "any" in a filter, for each of the words.
pub const ANY: i8 = 1;
/// The number in a filter for all patterns that match a name.
pub const MATCH: i8 = 2;
/// The name in a pattern that stands for every resource of the type.
pub const ANY_NAME: &str = "*";
/// The name of the only resource of the type `Cluster`.
pub const CLUSTER_NAME: &str = "kafka-cluster";

macro_rules! words {
    ($(#[$attribute:meta])* $type:ident { $($name:ident = $number:literal,)* }) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[expect(missing_docs, reason = "they are Kafka's words")]
        #[repr(i8)]
        pub enum $type {
            $($name = $number,)*
        }

        impl $type {
            /// All of them, in the order of their numbers.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// The word with this number.
            #[must_use]
            pub const fn from_wire(number: i8) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// The word as Kafka's tools spell it, such as `DescribeConfigs`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)* }
            }
        }

        impl core::fmt::Display for $type {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.pad(self.name())
            }
        }

        /// Reads `DescribeConfigs`, `describe-configs` and `DESCRIBE_CONFIGS` alike.
        impl core::str::FromStr for $type {
            type Err = UnknownWord;

            fn from_str(text: &str) -> Result<Self, UnknownWord> {
                Self::ALL.iter().copied().find(|word| is_spelled(word.name(), text)).ok_or(UnknownWord)
            }
        }
    };
}

words! {
    /// The types of resources.
    ResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

words! {
    /// How the name in a pattern is compared: as a whole, or as the beginning of the resource's name.
    PatternType {
        Literal = 3,
        Prefixed = 4,
    }
}

words! {
    /// What can be done with resources. `All` stands for every operation.
    Operation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

words! {
    /// Whether a rule forbids or allows.
    Permission {
        Deny = 2,
        Allow = 3,
    }
}

impl ResourceType {
    /// The error code for a client that lacks a right on a resource of this type.
    #[must_use]
    pub const fn refusal(self) -> ErrorCode {
        match self {
            Self::Topic => ErrorCode::TopicAuthorizationFailed,
            Self::Group => ErrorCode::GroupAuthorizationFailed,
            Self::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Self::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            Self::DelegationToken | Self::User => ErrorCode::DelegationTokenAuthorizationFailed,
        }
    }

    /// The operations that can be allowed on such a resource.
    #[must_use]
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
            DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// A text that is none of the words of a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownWord;

fn is_spelled(name: &str, text: &str) -> bool {
    let letters = text.bytes().filter(|byte| !matches!(byte, b'-' | b'_'));
    name.bytes().map(|byte| byte.to_ascii_lowercase()).eq(letters.map(|byte| byte.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_read_in_every_spelling_of_kafkas_tools() {
        for text in ["DescribeConfigs", "DESCRIBE_CONFIGS", "describe-configs"] {
            assert_eq!(text.parse(), Ok(Operation::DescribeConfigs));
        }
        assert_eq!("describ".parse::<Operation>(), Err(UnknownWord));
    }

    #[test]
    fn any_and_match_are_no_words() {
        assert_eq!((ResourceType::from_wire(ANY), PatternType::from_wire(MATCH)), (None, None));
        assert_eq!(ResourceType::from_wire(7), Some(ResourceType::User));
    }
}
