//! What a run leaves out, so that what fails in it can be seen: a failure is looked for with less and less around it.
//!
//! Leaving something out changes everything that follows it. If the failure does not occur at once, another salt, which
//! changes all random choices, may reproduce it.

use base::Rng;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// What is left out of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Omissions {
    /// Not zero: everything is drawn otherwise.
    pub salt: u64,
    /// How long the run lasts at least, in milliseconds.
    pub millis: Option<u64>,
    /// Requests before the final checks.
    pub operations: Option<u32>,
    /// Topics that an administrator creates at most.
    pub topics: Option<u32>,
    /// There are no groups.
    pub groups: bool,
    /// There are no transactions.
    pub transactions: bool,
    /// No crash strikes a call, a job or a start.
    pub strikes: bool,
    /// Faults that do not happen, by their numbers.
    pub faults: BTreeSet<u32>,
}

impl Omissions {
    /// A whole run.
    pub const NOTHING: Self = Self {
        salt: 0,
        millis: None,
        operations: None,
        topics: None,
        groups: false,
        transactions: false,
        strikes: false,
        faults: BTreeSet::new(),
    };

    pub(crate) fn salted(&self, rng: Rng) -> Rng {
        if self.salt == 0 { rng } else { rng.fork(self.salt) }
    }
}

impl fmt::Display for Omissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "salt={}", self.salt)?;
        let numbers = [("millis", self.millis), ("operations", self.operations.map(u64::from))];
        for (name, number) in numbers.into_iter().chain([("topics", self.topics.map(u64::from))]) {
            number.map_or(Ok(()), |number| write!(f, ",{name}={number}"))?;
        }
        for (name, is_left_out) in
            [("groups", self.groups), ("transactions", self.transactions), ("strikes", self.strikes)]
        {
            f.write_str(if is_left_out { "," } else { "" })?;
            f.write_str(if is_left_out { name } else { "" })?;
        }
        if self.faults.is_empty() {
            return Ok(());
        }
        let faults: Vec<String> = self.faults.iter().map(u32::to_string).collect();
        write!(f, ",faults={}", faults.join("+"))
    }
}

impl FromStr for Omissions {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut omissions = Self::NOTHING;
        for part in text.split(',') {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let bad = || format!("{part} cannot be left out");
            let number = || value.parse::<u32>().map_err(|_| bad());
            match name {
                "salt" => omissions.salt = number()?.into(),
                "millis" => omissions.millis = Some(number()?.into()),
                "operations" => omissions.operations = Some(number()?),
                "topics" => omissions.topics = Some(number()?),
                "groups" => omissions.groups = true,
                "transactions" => omissions.transactions = true,
                "strikes" => omissions.strikes = true,
                "faults" => {
                    let numbers = value.split('+').map(|number| number.parse().map_err(|_| bad()));
                    omissions.faults = numbers.collect::<Result<_, _>>()?;
                }
                _ => return Err(bad()),
            }
        }
        Ok(omissions)
    }
}

#[cfg(test)]
mod tests {
    use super::Omissions;

    #[test]
    fn omissions_can_be_parsed_from_their_text() {
        for text in [
            "salt=0",
            "salt=2,millis=7500,topics=1,groups,transactions,strikes,faults=1+4+9",
            "salt=1,operations=30",
        ] {
            assert_eq!(text.parse::<Omissions>().unwrap().to_string(), text);
        }
        for text in ["", "hope", "salt=x", "faults=1+x"] {
            assert!(text.parse::<Omissions>().is_err(), "{text}");
        }
    }
}
