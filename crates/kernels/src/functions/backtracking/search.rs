//! Runs the steps of a program on a text.
//!
//! The stack has the choices that are left, and the former values of registers. An atomic part drops both when it has matched,
//! so a later failure does not undo its groups. Nor does the attempt at the next offset.

use super::characters::{Class, is_at};
use super::units::{end_of_pair, next_unit, previous_character, previous_unit, units};
use super::{Loop, Program, Repeat, Step};
use crate::functions::regex_tree::{Greed, Look, Quantifier};
use std::collections::BTreeSet;
use std::iter::successors;
use std::ops::Range;

/// For one match.
const BACKTRACKS_MAX: usize = if cfg!(test) { 100_000 } else { 10_000_000 };
const FRAMES_MAX: usize = 1_000_000;
/// The register of a group that has not matched.
const UNSET: Pair = (usize::MAX, usize::MAX);

/// The search has exceeded a limit.
pub(in crate::functions) struct TooExpensive;

/// Its positions can be inside a character: see [`units`](mod@super::units).
pub(in crate::functions) struct Match {
    pub(in crate::functions) start: usize,
    /// The group that was asked for.
    pub(in crate::functions) group: Option<Range<usize>>,
}

/// The content of a register: the start and the end of a group, or the start and the number of a loop's iteration.
type Pair = (usize, usize);
/// The offset after a part of the pattern, or `None` if it does not match.
type Outcome<T = usize> = Result<Option<T>, TooExpensive>;

/// A position in the steps, and an offset in the text.
#[derive(Clone, Copy)]
struct Cursor {
    step: usize,
    at: usize,
}

/// What a failure does next.
#[derive(Clone, Copy)]
enum Frame {
    Resume(Cursor),
    Restore(usize, Pair),
    /// Gives up the last character of a run, which cannot end before `floor`.
    Shorten {
        place: Cursor,
        floor: usize,
    },
    /// Notes that the iteration of a loop has failed, and continues at its exit.
    Leave(Cursor, usize),
    /// Adds an iteration to a reluctant repetition that has this many.
    Extend(Cursor, usize),
    /// It does nothing after a failure. After a match it sets a group again, even if an outer loop has matched that since.
    Confirm(usize, Pair),
    /// Continues after fewer iterations of a deterministic group, with the register of the last one.
    Rewind {
        place: Cursor,
        group: usize,
        last: Pair,
        confirms: bool,
    },
}

struct Search<'a> {
    text: &'a str,
    registers: Vec<Pair>,
    stack: Vec<Frame>,
    /// The register of a loop and an offset, for each iteration that has failed.
    failures: BTreeSet<Pair>,
    backtracks: usize,
}

impl Program {
    /// The first match from an offset on.
    pub(in crate::functions) fn find(&self, text: &str, from: usize, group: usize) -> Outcome<Match> {
        let registers = vec![UNSET; self.registers];
        let mut search =
            Search { text, registers, stack: Vec::new(), failures: BTreeSet::new(), backtracks: 0 };
        let starts = successors(Some(from), |at| (*at < text.len()).then(|| next_unit(text, *at)));
        for start in starts.filter(|at| self.starts_in_pairs || *at == from || text.is_char_boundary(*at)) {
            if let Some(end) = search.first_match(&self.steps, start, None)? {
                search.registers[0] = (start, end);
                let found = search.registers[..=self.groups].get(group).filter(|found| **found != UNSET);
                return Ok(Some(Match { start, group: found.map(|(start, end)| *start..*end) }));
            }
        }
        Ok(None)
    }
}

impl Search<'_> {
    /// Matches from an offset, and up to `end` if there is one. It leaves the stack as it was.
    fn first_match(&mut self, steps: &[Step], at: usize, end: Option<usize>) -> Outcome {
        let (base, mut place) = (self.stack.len(), Cursor { step: 0, at });
        loop {
            let mut next = match steps.get(place.step) {
                Some(step) => self.advance(step, place)?,
                None if end.is_none_or(|end| end == place.at) => break,
                None => None,
            };
            place = loop {
                match next {
                    Some(next) => break next,
                    None if self.stack.len() == base => return Ok(None),
                    None => next = self.backtrack(steps)?,
                }
            };
        }
        for frame in self.stack.drain(base..).rev() {
            if let Frame::Confirm(group, last) = frame {
                self.registers[group] = last;
            }
        }
        Ok(Some(place.at))
    }

    fn advance(&mut self, step: &Step, place: Cursor) -> Outcome<Cursor> {
        let at = place.at;
        let end = match step {
            Step::Class(class) => self.after(class, at),
            Step::Run(class, quantifier) => self.run(class, *quantifier, place),
            Step::Anchor(anchor) => is_at(*anchor, self.text, at).then_some(at),
            Step::Backreference(group) => self.after_copy(self.registers[*group], at),
            Step::Fork(first, second) => {
                self.stack.push(Frame::Resume(Cursor { step: *second, at }));
                return Ok(Some(Cursor { step: *first, at }));
            }
            Step::Jump(step) => return Ok(Some(Cursor { step: *step, at })),
            Step::Open(register) => self.set(*register, (at, at), at),
            Step::Close { register, group } => self.set(*group, (self.registers[*register].0, at), at),
            Step::Atomic(steps) => self.first_match(steps, at, None)?,
            Step::Look(look, lengths, steps) => self.look(*look, *lengths, steps, at)?,
            Step::Repeat(repeat) => self.repeat(repeat, place)?,
            Step::Enter(register) => self.set(*register, (UNSET.0, 0), at),
            Step::Loop(head) => return self.decide_loop(head, place).map(Some),
            Step::Iterate(register) => self.set(*register, (at, self.registers[*register].1 + 1), at),
        };
        Ok(end.map(|at| Cursor { step: place.step + 1, at }))
    }

    fn after(&self, class: &Class, at: usize) -> Option<usize> {
        let Some(rest) = self.text.get(at..) else { return class.has_surrogates.then(|| end_of_pair(at)) };
        rest.chars().next().filter(|c| class.contains(*c)).map(|c| at + c.len_utf8())
    }

    /// Matches the text of a group again.
    fn after_copy(&self, (start, end): Pair, at: usize) -> Option<usize> {
        if let (Some(own), Some(rest)) = (self.text.get(start..end), self.text.get(at..)) {
            return rest.starts_with(own).then(|| at + own.len());
        } else if (start, end) == UNSET {
            return None;
        }
        units(self.text, start..end).try_fold(at, |at, unit| {
            let next = (at < self.text.len()).then(|| next_unit(self.text, at))?;
            units(self.text, at..next).eq([unit]).then_some(next)
        })
    }

    fn run(
        &mut self,
        class: &Class,
        Quantifier { min, max, .. }: Quantifier,
        place: Cursor,
    ) -> Option<usize> {
        let floor = (0..min).try_fold(place.at, |at, _| self.after(class, at))?;
        let at = successors(Some(floor), |at| self.after(class, *at)).take(max - min + 1).last()?;
        if at > floor {
            self.stack.push(Frame::Shorten { place: Cursor { step: place.step + 1, at }, floor });
        }
        Some(at)
    }

    /// Changes a register until the next failure, and stays at an offset.
    #[expect(clippy::unnecessary_wraps, reason = "it is the outcome of a step")]
    fn set(&mut self, register: usize, value: Pair, at: usize) -> Option<usize> {
        self.stack.push(Frame::Restore(register, std::mem::replace(&mut self.registers[register], value)));
        Some(at)
    }

    /// A lookbehind tries the shortest text first.
    fn look(&mut self, look: Look, (min, max): Pair, steps: &[Step], at: usize) -> Outcome {
        let mut is_found = !look.is_behind && self.first_match(steps, at, None)?.is_some();
        if look.is_behind {
            let (text, previous) =
                (self.text, if look.counts_characters { previous_character } else { previous_unit });
            let starts = successors(Some(at), |at| previous(text, *at));
            for start in starts.take(max.saturating_add(1)).skip(min) {
                self.charge()?;
                if self.first_match(steps, start, Some(at))?.is_some() {
                    is_found = true;
                    break;
                }
            }
        }
        Ok((is_found != look.is_negated).then_some(at))
    }

    fn repeat(&mut self, repeat: &Repeat, mut place: Cursor) -> Outcome {
        let Quantifier { min, max, greed } = repeat.quantifier;
        if let Some(group) = repeat.group {
            self.stack.push(Frame::Restore(group, self.registers[group]));
        }
        for _ in 0..min {
            let Some(end) = self.iteration(repeat, place.at)? else { return Ok(None) };
            self.capture(repeat, (place.at, end));
            place.at = end;
        }
        match greed {
            Greed::Greedy => return self.push_iterations(repeat, place).map(|()| None),
            Greed::Reluctant => self.stack.push(Frame::Extend(place, min)),
            Greed::Possessive => {
                for _ in min..max {
                    let Some(end) = self.iteration(repeat, place.at)?.filter(|end| *end > place.at) else {
                        break;
                    };
                    place.at = end;
                }
            }
        }
        Ok(Some(place.at))
    }

    fn iteration(&mut self, repeat: &Repeat, at: usize) -> Outcome {
        self.charge()?;
        self.first_match(&repeat.body, at, None)
    }

    fn capture(&mut self, repeat: &Repeat, iteration: Pair) {
        repeat.group.into_iter().for_each(|group| self.registers[group] = iteration);
    }

    /// Pushes a choice for each count from the minimum on, so that backtracking takes the highest first. Java handles iterations
    /// of one length together. Where the length changes it tries a count twice, and confirms a group only the second time.
    fn push_iterations(
        &mut self,
        repeat: &Repeat,
        Cursor { step, mut at }: Cursor,
    ) -> Result<(), TooExpensive> {
        let (mut count, mut length) = (repeat.quantifier.min, None);
        loop {
            let place = Cursor { step: step + 1, at };
            self.stack.push(repeat.group.map_or(Frame::Resume(place), |group| Frame::Rewind {
                place,
                group,
                last: self.registers[group],
                confirms: length.is_some(),
            }));
            let end = if count < repeat.quantifier.max { self.iteration(repeat, at)? } else { None };
            let Some(end) = end.filter(|end| *end > at || length.is_some()) else { return Ok(()) };
            length = Some(units(self.text, at..end).count())
                .filter(|own| length.is_none_or(|former| former == *own));
            if length.is_some() || repeat.group.is_none() {
                self.capture(repeat, (at, end));
                (at, count) = (end, count + 1);
            }
        }
    }

    /// An empty iteration ends the loop, even before its minimum.
    fn decide_loop(&mut self, head: &Loop, Cursor { step, at }: Cursor) -> Result<Cursor, TooExpensive> {
        self.charge()?;
        let (Quantifier { min, max, greed }, (start, count)) =
            (head.quantifier, self.registers[head.register]);
        let (body, exit) = (Cursor { step: step + 1, at }, Cursor { step: head.exit, at });
        let skips_failures = head.skips_failures && count > 0;
        if start == at || count >= max {
            return Ok(exit);
        } else if count < min {
            return Ok(body);
        } else if greed == Greed::Reluctant {
            self.stack.push(Frame::Resume(body));
            return Ok(exit);
        } else if skips_failures && self.failures.contains(&(head.register, at)) {
            return Ok(exit);
        }
        self.stack.push(if skips_failures { Frame::Leave(exit, head.register) } else { Frame::Resume(exit) });
        Ok(body)
    }

    /// Pops a frame. `None` if that is no choice.
    fn backtrack(&mut self, steps: &[Step]) -> Outcome<Cursor> {
        let place = match self.stack.pop() {
            None | Some(Frame::Confirm(..)) => return Ok(None),
            Some(Frame::Restore(register, value)) => {
                self.registers[register] = value;
                return Ok(None);
            }
            Some(Frame::Resume(place)) => place,
            Some(Frame::Shorten { mut place, floor }) => {
                place.at = self.text.floor_char_boundary(place.at - 1).max(floor);
                self.stack.extend((place.at > floor).then_some(Frame::Shorten { place, floor }));
                place
            }
            Some(Frame::Leave(exit, register)) => {
                self.failures.insert((register, exit.at));
                exit
            }
            Some(Frame::Extend(Cursor { step, at }, count)) => {
                let Step::Repeat(repeat) = &steps[step] else {
                    unreachable!("only a repetition is extended")
                };
                let end = if count < repeat.quantifier.max {
                    self.first_match(&repeat.body, at, None)?
                } else {
                    None
                };
                let Some(end) = end.filter(|end| *end > at) else { return Ok(None) };
                self.capture(repeat, (at, end));
                self.stack.push(Frame::Extend(Cursor { step, at: end }, count + 1));
                Cursor { step: step + 1, at: end }
            }
            Some(Frame::Rewind { place, group, last, confirms }) => {
                self.registers[group] = last;
                self.stack.extend(confirms.then_some(Frame::Confirm(group, last)));
                place
            }
        };
        self.charge()?;
        Ok(Some(place))
    }

    /// Counts a choice or an iteration against the limits.
    const fn charge(&mut self) -> Result<(), TooExpensive> {
        self.backtracks += 1;
        if self.backtracks > BACKTRACKS_MAX || self.stack.len() > FRAMES_MAX {
            Err(TooExpensive)
        } else {
            Ok(())
        }
    }
}
