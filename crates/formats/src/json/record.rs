//! Checks records against a schema while their text is read, without building a tree: this runs in the broker for every
//! produced record.

mod alternatives;

use std::borrow::Cow;
use std::collections::HashSet;

use serde_json::Value;

use self::alternatives::Verdict;
use super::fault::{Fault, Problem};
use super::rules::{Array, Id, Number, Object, Options, Rule, Type, identity};
use super::scan::{Scanner, Stop};
use crate::schema::RecordError;

/// Nested applications of schemas. More would need more stack than a thread has.
const LEVELS_MAX: usize = 512;

/// Checks that `data` is one JSON value that fits the first rule. If a key is repeated, each of its values has to fit.
pub(super) fn check(rules: &[Rule], data: &[u8]) -> Result<(), RecordError> {
    let text = std::str::from_utf8(data)
        .map_err(|error| RecordError(format!("the record is not UTF-8 from byte {}", error.valid_up_to())))?;
    let fault = Fault { at: 0, problem: Problem::Never };
    let mut checker = Checker {
        rules,
        scanner: Scanner::new(text),
        levels: 0,
        tracking: 0,
        unchecked: 0,
        evaluated: Vec::new(),
        fault,
    };
    let result = checker.check(0).and_then(|()| match checker.scanner.peek() {
        0 if checker.scanner.at == text.len() => Ok(()),
        _ => Err(checker.stopped(Stop::Syntax)),
    });
    result.map_err(|Failed| RecordError(checker.fault.describe(text)))
}

struct Checker<'a> {
    rules: &'a [Rule],
    scanner: Scanner<'a>,
    levels: usize,
    /// The number of open schemas with `unevaluatedProperties` or `unevaluatedItems`.
    tracking: usize,
    /// For those: where the members start that another keyword has checked.
    evaluated: Vec<usize>,
    /// How many patterns and formats were assumed to match, because they cannot be checked.
    unchecked: usize,
    /// Why the last value did not fit.
    fault: Fault<'a>,
}

/// The value does not fit. The checker keeps the reason, because results in registers make this code much faster.
struct Failed;

type Checked = Result<(), Failed>;

impl<'a> Checker<'a> {
    /// Reads the next value and checks it. After an error, only [`Self::attempt`] continues.
    fn check(&mut self, id: Id) -> Checked {
        self.levels += 1;
        if self.levels > LEVELS_MAX {
            return Err(self.stopped(Stop::Depth));
        }
        let mut rule = &self.rules[id];
        if let Some(target) = rule.reference.filter(|_| rule.is_reference) {
            rule = &self.rules[target];
        }
        let tracks = rule.array.as_ref().is_some_and(|array| array.unevaluated.is_some())
            || rule.object.as_ref().is_some_and(|object| object.unevaluated.is_some());
        if tracks {
            self.tracking += 1;
            let base = self.evaluated.len();
            self.apply(rule, base)?;
            self.tracking -= 1;
            if self.tracking == 0 {
                self.evaluated.clear();
            }
        } else {
            self.apply(rule, 0)?;
        }
        self.levels -= 1;
        Ok(())
    }

    fn apply(&mut self, rule: &'a Rule, base: usize) -> Checked {
        let first = self.scanner.peek();
        let start = self.scanner.at;
        if rule.never {
            return Err(self.fail(start, Problem::Never));
        }
        let mut read = true;
        match first {
            b'{' => match &rule.object {
                Some(object) if rule.allows(Type::Object) => self.object(object)?,
                _ => read = false,
            },
            b'[' => match &rule.array {
                Some(array) if rule.allows(Type::Array) => self.array(array)?,
                _ => read = false,
            },
            b'"' => self.string(rule)?,
            b'-' | b'0'..=b'9' => self.number(rule)?,
            _ => {
                let literal = self.scanner.literal().map_err(|stop| self.stopped(stop))?;
                let kind = if literal == "null" { Type::Null } else { Type::Boolean };
                if !rule.allows(kind) {
                    return Err(self.wrong_type(rule, start));
                }
            }
        }
        if !read && let Some(types) = rule.types {
            let kind = if first == b'{' { Type::Object } else { Type::Array };
            if !types.contains(kind) {
                return Err(self.wrong_type(rule, start));
            }
        }
        let own_end = self.scanner.at;
        match self.in_place(rule, start)? {
            _ if read => self.scanner.at = own_end,
            Some(end) => self.scanner.at = end,
            None => {
                self.scanner.at = start;
                self.skip()?;
            }
        }
        if first != b'"' && (rule.constant.is_some() || rule.options.is_some()) {
            let value = self.identity(start)?;
            if rule.options().any(|options| !options.has_other(&value)) {
                return Err(self.fail(start, Problem::Value));
            }
        }
        let rest = match first {
            b'{' => rule.object.as_ref().and_then(|object| object.unevaluated),
            b'[' => rule.array.as_ref().and_then(|array| array.unevaluated),
            _ => None,
        };
        rest.map_or(Ok(()), |schema| self.rest(start, base, schema))
    }

    fn object(&mut self, rule: &'a Object) -> Checked {
        let start = self.scanner.at;
        self.open()?;
        // Members usually come in the order of the schema.
        let mut expected = 0;
        let mut missing = Missing::new(rule.required);
        let mut count = 0;
        while self.next(count == 0, b'}')? {
            self.scanner.peek();
            let key_at = self.scanner.at;
            let key = self.scanner.key().and_then(|key| key.decoded()).map_err(|stop| self.stopped(stop))?;
            count += 1;
            let place = match rule.members.get(expected) {
                Some(member) if member.name == key => Some(expected),
                _ => rule.places.get(&*key).copied(),
            };
            let mut schema = None;
            if let Some(place) = place {
                expected = place + 1;
                let member = &rule.members[place];
                schema = member.schema;
                if let Some(index) = member.required {
                    missing.remove(index);
                }
            }
            self.member(rule, &key, key_at, schema)?;
        }
        if !missing.is_empty() {
            let names = rule
                .members
                .iter()
                .filter(|member| member.required.is_some_and(|index| missing.contains(index)));
            let name = names.map(|member| member.name.as_str()).next().unwrap_or_default();
            return Err(self.fail(start, Problem::Missing(name)));
        }
        self.within(
            count,
            rule.min_properties,
            rule.max_properties,
            ["minProperties", "maxProperties"],
            start,
        )?;
        if rule.dependent_required.is_empty() && rule.dependent_schemas.is_empty() {
            return Ok(());
        }
        self.dependent(rule, start)
    }

    /// Checks the value of a member, and its name.
    fn member(&mut self, rule: &'a Object, key: &str, key_at: usize, schema: Option<Id>) -> Checked {
        self.scanner.peek();
        let start = self.scanner.at;
        let evaluated = self.evaluated.len();
        let mut read = false;
        // A pattern that cannot be checked may cover the member.
        let mut unsure = false;
        if let Some(schema) = schema {
            self.check(schema)?;
            read = true;
        }
        for (pattern, schema) in &rule.patterns {
            self.scanner.burn(pattern.cost(key)).map_err(|stop| self.stopped(stop))?;
            match pattern.matches(key) {
                Some(true) => {
                    self.scanner.at = start;
                    self.check(*schema)?;
                    read = true;
                }
                Some(false) => {}
                None => unsure = true,
            }
        }
        self.unchecked += usize::from(unsure);
        if let Some(schema) = rule.additional
            && !read
            && !unsure
        {
            if self.rules[schema].never {
                return Err(self.fail(start, Problem::Unknown));
            }
            self.check(schema)?;
            read = true;
        }
        if !read {
            self.skip()?;
        }
        self.evaluated.truncate(evaluated);
        if (read || unsure || rule.allows_additional) && self.tracking > 0 {
            self.evaluated.push(start);
        }
        if let Some(names) = rule.names {
            let end = std::mem::replace(&mut self.scanner.at, key_at);
            self.check(names)?;
            self.scanner.at = end;
        }
        Ok(())
    }

    /// What the presence of a member asks of the whole object.
    fn dependent(&mut self, rule: &'a Object, start: usize) -> Checked {
        let end = std::mem::replace(&mut self.scanner.at, start);
        let mut names: HashSet<Cow<'_, str>> = HashSet::new();
        self.open()?;
        while self.next(names.is_empty(), b'}')? {
            let key = self.scanner.key().and_then(|key| key.decoded()).map_err(|stop| self.stopped(stop))?;
            names.insert(key);
            self.skip()?;
        }
        for (name, required) in &rule.dependent_required {
            if names.contains(name.as_str())
                && let Some(name) = required.iter().find(|name| !names.contains(name.as_str()))
            {
                return Err(self.fail(start, Problem::Missing(name)));
            }
        }
        for (name, schema) in &rule.dependent_schemas {
            if names.contains(name.as_str()) {
                self.scanner.at = start;
                self.check(*schema)?;
            }
        }
        self.scanner.at = end;
        Ok(())
    }

    fn array(&mut self, rule: &'a Array) -> Checked {
        let start = self.scanner.at;
        self.open()?;
        let mut seen = rule.unique.then(HashSet::new);
        let mut count = 0;
        let (mut contained, mut undecided) = (0, 0);
        while self.next(count == 0, b']')? {
            self.scanner.peek();
            let item = self.scanner.at;
            let evaluated = self.evaluated.len();
            let rest = if rule.prefix.is_empty() { rule.items } else { rule.additional };
            let schema = rule.prefix.get(count).copied().or(rest);
            match schema {
                Some(schema) => self.check(schema)?,
                None => self.skip()?,
            }
            let end = self.scanner.at;
            let mut checked = schema.is_some() || rule.allows_additional;
            match rule.contains.map(|contains| self.attempt(contains, item)).transpose()? {
                Some(Verdict::Valid) => (contained, checked) = (contained + 1, true),
                Some(Verdict::Unknown) => (undecided, checked) = (undecided + 1, true),
                Some(Verdict::Invalid(_)) | None => {}
            }
            self.scanner.at = end;
            self.evaluated.truncate(evaluated);
            if checked && self.tracking > 0 {
                self.evaluated.push(item);
            }
            if let Some(seen) = &mut seen
                && !seen.insert(self.identity(item)?)
            {
                return Err(self.fail(item, Problem::Keyword("uniqueItems")));
            }
            count += 1;
        }
        self.within(count, rule.min_items, rule.max_items, ["minItems", "maxItems"], start)?;
        if rule.contains.is_some() {
            let least = rule.min_contains.unwrap_or(1);
            let keywords = ["contains", "maxContains"];
            self.within(contained + undecided, Some(least), None, keywords, start)?;
            self.within(contained, None, rule.max_contains, keywords, start)?;
            self.unchecked += undecided;
        }
        Ok(())
    }

    /// Checks the members that no other keyword has checked.
    fn rest(&mut self, start: usize, base: usize, schema: Id) -> Checked {
        let end = std::mem::replace(&mut self.scanner.at, start);
        let known: HashSet<usize> = self.evaluated[base..].iter().copied().collect();
        let is_object = self.scanner.peek() == b'{';
        self.open()?;
        let mut first = true;
        while self.next(first, if is_object { b'}' } else { b']' })? {
            first = false;
            if is_object {
                self.scanner.key().map_err(|stop| self.stopped(stop))?;
            }
            self.scanner.peek();
            let at = self.scanner.at;
            if known.contains(&at) {
                self.skip()?;
                continue;
            }
            if self.rules[schema].never {
                return Err(self.fail(at, Problem::Unknown));
            }
            let evaluated = self.evaluated.len();
            self.check(schema)?;
            self.evaluated.truncate(evaluated);
            self.evaluated.push(at);
        }
        self.scanner.at = end;
        Ok(())
    }

    fn string(&mut self, rule: &'a Rule) -> Checked {
        let start = self.scanner.at;
        let raw = self.scanner.string().map_err(|stop| self.stopped(stop))?;
        if !rule.allows(Type::String) {
            return Err(self.wrong_type(rule, start));
        }
        self.unchecked += usize::from(rule.has_unchecked_format);
        if rule.text.is_none() && rule.format.is_none() && rule.options().next().is_none() {
            return Ok(());
        }
        let string = raw.decoded().map_err(|stop| self.stopped(stop))?;
        if rule.options().any(|options| !options.has_string(&string)) {
            return Err(self.fail(start, Problem::Value));
        }
        if let Some(format) = rule.format
            && !format.accepts(&string)
        {
            return Err(self.fail(start, Problem::Format(format.name())));
        }
        let Some(text) = &rule.text else { return Ok(()) };
        if text.min_length.is_some() || text.max_length.is_some() {
            let length = string.chars().count();
            self.within(length, text.min_length, text.max_length, ["minLength", "maxLength"], start)?;
        }
        if let Some(pattern) = &text.pattern {
            self.scanner.burn(pattern.cost(&string)).map_err(|stop| self.stopped(stop))?;
            match pattern.matches(&string) {
                Some(true) => {}
                Some(false) => return Err(self.fail(start, Problem::Keyword("pattern"))),
                None => self.unchecked += 1,
            }
        }
        Ok(())
    }

    fn number(&mut self, rule: &'a Rule) -> Checked {
        let start = self.scanner.at;
        let number = self.scanner.number().map_err(|stop| self.stopped(stop))?;
        if !rule.allows(Type::Number) {
            let is_integer = || {
                !number.contains(['.', 'e', 'E'])
                    || number.parse::<f64>().is_ok_and(|float| float.fract() == 0.0)
            };
            if !(rule.allows(Type::Integer) && is_integer()) {
                return Err(self.wrong_type(rule, start));
            }
        }
        match rule.number.as_ref().and_then(|limits| limits.broken_by(number)) {
            Some(keyword) => Err(self.fail(start, Problem::Keyword(keyword))),
            None => Ok(()),
        }
    }

    /// The value between `start` and the current place, so that equal ones are equal.
    fn identity(&mut self, start: usize) -> Result<Cow<'a, str>, Failed> {
        let text = &self.scanner.text[start..self.scanner.at];
        // Integers, literals and strings without escapes are spelled in one way.
        let special: &[char] = if text.starts_with('"') { &['\\'] } else { &['.', 'e', 'E', '[', '{'] };
        if !text.contains(special) && text != "-0" || matches!(text, "true" | "false") {
            return Ok(Cow::Borrowed(text));
        }
        self.scanner.burn(text.len() / 4).map_err(|stop| self.stopped(stop))?;
        let value: Result<Value, _> = serde_json::from_str(text);
        value.map(|value| Cow::Owned(identity(&value))).map_err(|_| self.stopped(Stop::Syntax))
    }

    fn open(&mut self) -> Checked {
        self.scanner.open().and_then(|()| self.scanner.burn(1)).map_err(|stop| self.stopped(stop))
    }

    fn next(&mut self, first: bool, close: u8) -> Result<bool, Failed> {
        self.scanner.next(first, close).map_err(|stop| self.stopped(stop))
    }

    fn skip(&mut self) -> Checked {
        self.scanner.skip().map_err(|stop| self.stopped(stop))
    }

    fn within(
        &mut self,
        count: usize,
        least: Option<u64>,
        most: Option<u64>,
        keywords: [&'static str; 2],
        at: usize,
    ) -> Checked {
        let count = count as u64;
        if least.is_some_and(|least| count < least) {
            return Err(self.fail(at, Problem::Keyword(keywords[0])));
        }
        if most.is_some_and(|most| count > most) {
            return Err(self.fail(at, Problem::Keyword(keywords[1])));
        }
        Ok(())
    }

    #[cold]
    fn stopped(&mut self, stop: Stop) -> Failed {
        self.fail(self.scanner.at, Problem::Stop(stop))
    }

    #[cold]
    fn wrong_type(&mut self, rule: &Rule, at: usize) -> Failed {
        self.fail(at, Problem::Type(rule.types.unwrap_or_default()))
    }

    fn fail(&mut self, at: usize, problem: Problem<'a>) -> Failed {
        self.fault = Fault { at, problem };
        Failed
    }
}

impl Rule {
    fn options(&self) -> impl Iterator<Item = &Options> {
        self.constant.iter().chain(&self.options)
    }

    fn allows(&self, kind: Type) -> bool {
        self.types.is_none_or(|types| types.contains(kind))
    }
}

impl Number {
    /// The keyword that forbids the number.
    fn broken_by(&self, text: &str) -> Option<&'static str> {
        let Self { minimum, maximum, exclusive_minimum, exclusive_maximum, excludes, multiple_of } = self;
        if [minimum, maximum, exclusive_minimum, exclusive_maximum].into_iter().any(Option::is_some) {
            // Short integers are the usual case, and faster to read as such.
            let short = if text.len() < 10 { text.parse::<i32>().ok().map(f64::from) } else { None };
            let number = short.or_else(|| text.parse().ok())?;
            let broken = [
                ("minimum", minimum.is_some_and(|limit| number < limit || excludes[0] && number == limit)),
                ("maximum", maximum.is_some_and(|limit| number > limit || excludes[1] && number == limit)),
                ("exclusiveMinimum", exclusive_minimum.is_some_and(|limit| number <= limit)),
                ("exclusiveMaximum", exclusive_maximum.is_some_and(|limit| number >= limit)),
            ];
            if let Some((keyword, _)) = broken.into_iter().find(|(_, broken)| *broken) {
                return Some(keyword);
            }
        }
        let unit = (*multiple_of)?;
        let fits = super::decimal::Decimal::parse(text).is_some_and(|number| number.is_multiple_of(unit));
        (!fits).then_some("multipleOf")
    }
}

/// The required members that were not seen yet, as bits. Only objects with more than 64 of them need memory.
struct Missing {
    first: u64,
    others: Vec<u64>,
}

impl Missing {
    fn new(count: usize) -> Self {
        let word = |count: usize| if count >= 64 { u64::MAX } else { (1 << count) - 1 };
        let others = (64..count).step_by(64).map(|done| word(count - done)).collect();
        Self { first: word(count), others }
    }

    fn remove(&mut self, index: usize) {
        let word = if index < 64 { &mut self.first } else { &mut self.others[index / 64 - 1] };
        *word &= !(1 << (index % 64));
    }

    fn contains(&self, index: usize) -> bool {
        let word = if index < 64 { self.first } else { self.others[index / 64 - 1] };
        word & (1 << (index % 64)) != 0
    }

    fn is_empty(&self) -> bool {
        self.first == 0 && self.others.iter().all(|&word| word == 0)
    }
}
