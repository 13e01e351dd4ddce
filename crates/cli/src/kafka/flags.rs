//! The command line of Kafka's tools: long options with one or two dashes.
//!
//! A tool takes each flag that it uses, and calls [`Flags::finish`] before it acts. That refuses the rest, so no flag can be
//! accepted and then forgotten.

use crate::failure::{Done, Failure};
use crate::output::note;
use cluster::config::Overrides;
use std::collections::VecDeque;
use std::fmt::Display;
use std::str::FromStr;

/// The arguments that have not been taken yet.
#[derive(Default)]
pub(super) struct Flags {
    /// Each flag by its first name, in the order of the command line.
    given: Vec<(&'static str, String)>,
    words: VecDeque<String>,
}

impl Flags {
    /// `known` has flags separated by spaces. `config|c=` has two names and takes a value, and `state?` may take one.
    pub(super) fn parse(known: &[&'static str], arguments: Vec<String>) -> Done<Self> {
        let (mut flags, mut arguments) = (Self::default(), arguments.into_iter().peekable());
        while let Some(argument) = arguments.next() {
            if !argument.starts_with('-') {
                flags.words.push_back(argument);
                continue;
            }
            let (written, value) = argument
                .split_once('=')
                .map_or((&*argument, None), |(name, value)| (name, Some(value.to_owned())));
            let flag = find(known, written)?;
            let value = if flag.ends_with('=') {
                let value = value.or_else(|| arguments.next());
                value.ok_or_else(|| Failure::usage(format!("{written} needs a value")))?
            } else if flag.ends_with('?') {
                value.or_else(|| arguments.next_if(|next| !next.starts_with('-'))).unwrap_or_default()
            } else if value.is_some_and(|value| value != "true") {
                return Err(Failure::usage(format!("{written} takes no value")));
            } else {
                String::new()
            };
            flags.given.extend(names(flag).next().map(|name| (name, value)));
        }
        Ok(flags)
    }

    /// All uses of these flags, in order.
    pub(super) fn among(&mut self, names: &[&str]) -> Vec<(&'static str, String)> {
        self.given.extract_if(.., |(name, _)| names.contains(name)).collect()
    }

    pub(super) fn all(&mut self, name: &str) -> Vec<String> {
        self.among(&[name]).into_iter().map(|(_, value)| value).collect()
    }

    pub(super) fn has(&mut self, name: &str) -> bool {
        !self.all(name).is_empty()
    }

    pub(super) fn text(&mut self, name: &str) -> Done<Option<String>> {
        let mut values = self.all(name);
        values.dedup();
        if values.len() > 1 {
            return Err(Failure::usage(format!("--{name} may be given only once")));
        }
        Ok(values.pop())
    }

    pub(super) fn required(&mut self, name: &str) -> Done<String> {
        self.text(name)?.ok_or_else(|| missing(name))
    }

    pub(super) fn parsed<T: FromStr<Err: Display>>(&mut self, name: &str) -> Done<Option<T>> {
        self.text(name)?.map(|text| parse(&format!("--{name}"), &text)).transpose()
    }

    /// The `KEY=VALUE` of each use. An error does not show the text, which may be a password.
    pub(super) fn pairs(&mut self, name: &str) -> Done<Overrides> {
        let pair = |text: &String| {
            crate::arguments::key_value(text).map_err(|_| Failure::usage(format!("--{name} needs KEY=VALUE")))
        };
        self.all(name).iter().map(pair).collect()
    }

    /// The only one of these flags, and its value.
    pub(super) fn one_of(&mut self, names: &[&str]) -> Done<(&'static str, String)> {
        let mut given = self.among(names);
        given.dedup();
        let only = given.pop().filter(|_| given.is_empty());
        only.ok_or_else(|| Failure::usage(format!("give exactly one of --{}", names.join(", --"))))
    }

    /// The next argument that is no flag.
    pub(super) fn word(&mut self, what: &str) -> Done<String> {
        self.words.pop_front().ok_or_else(|| Failure::usage(format!("missing argument: {what}")))
    }

    pub(super) fn subcommand(&mut self, supported: &[&str]) -> Done<String> {
        let names = supported.join(" or ");
        match self.word(&names)? {
            word if supported.contains(&word.as_str()) => Ok(word),
            word => Err(Failure::usage(format!("the command {word} is not supported: use {names}"))),
        }
    }

    pub(super) fn finish(self) -> Done {
        if let Some((name, _)) = self.given.first() {
            return Err(Failure::usage(format!("--{name} is not supported together with the other options")));
        }
        // Scripts rely on this, as in `--cluster kafka-cluster`.
        for word in self.words.iter().filter_map(|word| word.split('=').next()) {
            note(&format!("warning: the argument {word:?} belongs to no option and is ignored, as in Kafka"));
        }
        Ok(())
    }
}

pub(super) fn missing(flag: &str) -> Failure {
    Failure::usage(format!("Missing required argument \"[{flag}]\""))
}

pub(super) fn parse<T: FromStr<Err: Display>>(what: &str, text: &str) -> Done<T> {
    text.trim().parse().map_err(|error| Failure::usage(format!("{what} {text}: {error}")))
}

pub(super) fn unsupported(what: &str, value: &str) -> Failure {
    Failure::usage(format!("{what} {value} is not supported"))
}

pub(super) fn help(known: &[&'static str]) -> String {
    let line = |flag: &str| {
        format!("  --{}", flag.replace('|', ", --").replace('=', " VALUE").replace('?', " [VALUE]"))
    };
    Vec::from_iter(each(known).map(line)).join("\n")
}

fn find(known: &[&'static str], written: &str) -> Done<&'static str> {
    let wanted = written.trim_start_matches('-');
    let found = each(known).find(|flag| names(flag).any(|name| name == wanted));
    found.ok_or_else(|| Failure::usage(format!("{written} is not supported; --help lists the options")))
}

fn each(known: &[&'static str]) -> impl Iterator<Item = &'static str> {
    known.iter().flat_map(|group| group.split(' '))
}

fn names(flag: &'static str) -> impl Iterator<Item = &'static str> {
    flag.trim_end_matches(['=', '?']).split('|')
}
