//! `ALTER TABLE` and `CREATE TABLE … LIKE`. Both give the text of a plain `CREATE TABLE`, which is what jobs store.

use super::table::{self, Definition};
use super::text::{Script, literal};
use crate::{Error, Result};
use datafusion_sql::sqlparser::ast::Ident;
use datafusion_sql::sqlparser::parser::Parser;
use datafusion_sql::sqlparser::tokenizer::Token;
use kernels::types::quote;
use kernels::types::syntax::words;

/// A change of a table's definition.
#[derive(Debug)]
pub(crate) enum Alteration {
    /// New elements, and options that replace those with their keys.
    Add(Definition),
    Modify(Definition),
    Reset(Vec<String>),
    DropColumns(Vec<Ident>),
    /// A part, by its name in `LIKE`.
    Drop(&'static str),
    Rename(Ident),
}

const PARTS: [&str; 7] =
    ["CONSTRAINTS", "GENERATED", "METADATA", "OPTIONS", "WATERMARKS", "PARTITIONS", "DISTRIBUTION"];

pub(super) fn parse(parser: &mut Parser<'_>, script: &Script<'_>) -> Result<Alteration> {
    Ok(if words(parser, &["SET"]) {
        Alteration::Add(Definition { options: table::list(parser, table::setting)?, ..Definition::default() })
    } else if words(parser, &["RESET"]) {
        Alteration::Reset(table::list(parser, table::text)?)
    } else if words(parser, &["ADD"]) {
        Alteration::Add(table::elements(parser, script)?)
    } else if words(parser, &["MODIFY"]) {
        Alteration::Modify(table::elements(parser, script)?)
    } else if words(parser, &["DROP", "WATERMARK"]) {
        Alteration::Drop("WATERMARKS")
    } else if words(parser, &["DROP", "PRIMARY", "KEY"]) {
        Alteration::Drop("CONSTRAINTS")
    } else if words(parser, &["DROP"]) {
        Alteration::DropColumns(table::list(parser, |parser| Ok(parser.parse_identifier()?))?)
    } else if words(parser, &["RENAME", "TO"]) {
        Alteration::Rename(table::name(parser)?)
    } else {
        parser.expected("ADD, MODIFY, DROP, SET, RESET or RENAME TO", parser.peek_token())?
    })
}

/// The parts that the options of `LIKE` exclude.
pub(super) fn excluded(parser: &mut Parser<'_>) -> Result<Vec<&'static str>> {
    let (has_options, mut excluded) = (parser.consume_token(&Token::LParen), Vec::new());
    while has_options && !parser.consume_token(&Token::RParen) {
        let verb = ["INCLUDING", "EXCLUDING", "OVERWRITING"].into_iter().find(|verb| words(parser, &[verb]));
        let is_all = words(parser, &["ALL"]);
        let parts: Vec<_> = PARTS.into_iter().filter(|part| is_all || words(parser, &[part])).collect();
        if verb.is_none() || parts.is_empty() {
            return Ok(parser.expected("an option of LIKE, such as EXCLUDING ALL", parser.peek_token())?);
        }
        excluded.retain(|part| !parts.contains(part));
        excluded.extend(parts.into_iter().filter(|_| verb == Some("EXCLUDING")));
    }
    Ok(excluded)
}

impl Definition {
    pub(crate) fn alter(&mut self, name: &mut Ident, alteration: Alteration) -> Result<()> {
        let require = |column: &Ident, exists: bool| {
            let names = || self.columns.iter().map(|own| own.name.value.as_str());
            match (names().any(|own| own == column.value), exists) {
                (true, false) => {
                    Err(Error::new(format!("the column `{}` exists: use MODIFY", column.value))
                        .at(column.span))
                }
                (false, true) => Err(Error::unknown("column", &column.value, names()).at(column.span)),
                _ => Ok(()),
            }
        };
        let is_modification = matches!(alteration, Alteration::Modify(_));
        match alteration {
            Alteration::Add(other) | Alteration::Modify(other) => {
                other.columns.iter().try_for_each(|column| require(&column.name, is_modification))?;
                self.merge(other);
            }
            Alteration::Reset(keys) => self.options.retain(|option| !keys.contains(&option.key)),
            Alteration::DropColumns(names) => {
                names.iter().try_for_each(|column| require(column, true))?;
                self.columns.retain(|column| names.iter().all(|name| name.value != column.name.value));
            }
            Alteration::Drop(part) => self.exclude(part),
            Alteration::Rename(new) => {
                let Ident { value, span, .. } = std::mem::replace(name, new);
                let has_place = |one: &table::Setting| {
                    one.key == "topic" || (one.key == "connector" && !one.value.ends_with("kafka"))
                };
                if !self.options.iter().any(has_place) {
                    self.options.push(table::Setting { key: "topic".to_owned(), value, span });
                }
            }
        }
        Ok(())
    }

    pub(crate) fn exclude(&mut self, part: &str) {
        match part {
            "CONSTRAINTS" => self.key.clear(),
            "GENERATED" => self.columns.retain(|column| !matches!(column.origin, table::Origin::Computed(_))),
            "METADATA" => self.columns.retain(|column| !matches!(column.origin, table::Origin::Metadata(..))),
            "OPTIONS" => self.options.clear(),
            "WATERMARKS" => self.watermark = None,
            _ => {}
        }
    }

    /// Adds the elements and options of another definition, which replace those with the same names.
    pub(crate) fn merge(&mut self, other: Self) {
        for column in other.columns {
            match self.columns.iter_mut().find(|own| own.name.value == column.name.value) {
                Some(own) => *own = column,
                None => self.columns.push(column),
            }
        }
        self.options.retain(|own| other.options.iter().all(|option| option.key != own.key));
        self.options.extend(other.options);
        self.watermark = other.watermark.or(self.watermark.take());
        if !other.key.is_empty() {
            self.key = other.key;
        }
    }

    /// With its secrets.
    pub(crate) fn statement(&self, name: &str) -> String {
        let elements = self.columns.iter().map(|column| column.text.clone());
        let elements = elements.chain(self.watermark.iter().map(|watermark| watermark.text.clone()));
        let key = primary_key(self.key.iter().map(|column| &column.value));
        create_table(
            name,
            &Vec::from_iter(elements.chain(key)),
            self.options.iter().map(|one| (&one.key, &one.value)),
        )
    }
}

/// `None` without columns.
pub(crate) fn primary_key<'a>(columns: impl Iterator<Item = &'a String>) -> Option<String> {
    let columns: Vec<_> = columns.map(|name| quote(name)).collect();
    (!columns.is_empty()).then(|| format!("PRIMARY KEY ({}) NOT ENFORCED", columns.join(", ")))
}

pub(crate) fn create_table<'a>(
    name: &str,
    elements: &[String],
    options: impl Iterator<Item = (&'a String, &'a String)>,
) -> String {
    let options: Vec<_> =
        options.map(|(key, value)| format!("{} = {}", literal(key), literal(value))).collect();
    let with =
        if options.is_empty() { String::new() } else { format!(" WITH (\n  {}\n)", options.join(",\n  ")) };
    format!("CREATE TABLE {} (\n  {}\n){with}", quote(name), elements.join(",\n  "))
}
