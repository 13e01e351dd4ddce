//! The keywords that apply other schemas to the same value: `$ref`, `allOf`, `anyOf`, `oneOf`, `not` and `if`.
//!
//! A branch with a pattern or format that cannot be checked has a third verdict, unknown. A value is rejected only if it is
//! invalid whichever way the unknown branches go.

use super::{Checker, Failed, Fault, Id, Problem, Rule};

pub(super) enum Verdict<'a> {
    Valid,
    Unknown,
    Invalid(Fault<'a>),
}

impl<'a> Checker<'a> {
    /// Applies the schemas for the same value. The result is its end, if one of them has read it.
    pub(super) fn in_place(&mut self, rule: &'a Rule, start: usize) -> Result<Option<usize>, Failed> {
        let mut end = None;
        for &id in rule.reference.iter().chain(rule.all_of.iter().flatten()) {
            end = Some(self.check_at(id, start)?);
        }
        if let Some(branches) = &rule.any_of {
            end = Some(self.branches(branches, false, start)?);
        }
        if let Some(branches) = &rule.one_of {
            end = Some(self.branches(branches, true, start)?);
        }
        if let Some(id) = rule.not {
            match self.attempt(id, start)? {
                Verdict::Valid => return Err(self.fail(start, Problem::Keyword("not"))),
                Verdict::Unknown => self.unchecked += 1,
                Verdict::Invalid(_) => {}
            }
        }
        if let Some([Some(condition), then, otherwise]) = rule.condition {
            match (self.attempt(condition, start)?, then, otherwise) {
                (Verdict::Valid, Some(id), _) | (Verdict::Invalid(_), _, Some(id)) => {
                    end = Some(self.check_at(id, start)?)
                }
                (Verdict::Valid, None, _) | (Verdict::Invalid(_), _, None) => {}
                (Verdict::Unknown, ..) => self.either([then, otherwise], start)?,
            }
        }
        Ok(end)
    }

    /// Checks the value at `start` against a schema that it need not fit.
    pub(super) fn attempt(&mut self, id: Id, start: usize) -> Result<Verdict<'a>, Failed> {
        let (levels, tracking, depth) = (self.levels, self.tracking, self.scanner.depth);
        let (evaluated, unchecked) = (self.evaluated.len(), self.unchecked);
        self.scanner.at = start;
        let checked = self.check(id);
        let is_certain = std::mem::replace(&mut self.unchecked, unchecked) == unchecked;
        if checked.is_ok() {
            return Ok(if is_certain { Verdict::Valid } else { Verdict::Unknown });
        }
        if let Problem::Stop(_) = self.fault.problem {
            return Err(Failed);
        }
        (self.levels, self.tracking, self.scanner.depth) = (levels, tracking, depth);
        self.evaluated.truncate(evaluated);
        Ok(Verdict::Invalid(self.fault))
    }

    /// Returns the end of the value.
    fn check_at(&mut self, id: Id, start: usize) -> Result<usize, Failed> {
        self.scanner.at = start;
        self.check(id).map(|()| self.scanner.at)
    }

    /// Checks `anyOf` or `oneOf`, and returns the end of the value.
    fn branches(&mut self, branches: &[Id], is_one_of: bool, start: usize) -> Result<usize, Failed> {
        let mut best =
            Fault { at: start, problem: Problem::Keyword(if is_one_of { "oneOf" } else { "anyOf" }) };
        let (mut valid, mut unknown, mut end) = (0, 0, start);
        for &id in branches {
            match self.attempt(id, start)? {
                Verdict::Valid => (valid, end) = (valid + 1, self.scanner.at),
                Verdict::Unknown => (unknown, end) = (unknown + 1, self.scanner.at),
                Verdict::Invalid(fault) => best = best.deeper(fault),
            }
            if valid + unknown > 0 && !is_one_of && self.tracking == 0 {
                break;
            }
        }
        if valid + unknown == 0 {
            return Err(self.fail(best.at, best.problem));
        }
        if valid > 1 && is_one_of {
            return Err(self.fail(start, Problem::Several));
        }
        self.unchecked += unknown;
        Ok(end)
    }

    /// Checks `then` and `else` of a condition that is unknown: one of them must allow the value.
    fn either(&mut self, branches: [Option<Id>; 2], start: usize) -> Result<(), Failed> {
        self.unchecked += 1;
        let mut invalid = 0;
        for id in branches.into_iter().flatten() {
            invalid += usize::from(matches!(self.attempt(id, start)?, Verdict::Invalid(_)));
        }
        if invalid == branches.len() { Err(Failed) } else { Ok(()) }
    }
}
