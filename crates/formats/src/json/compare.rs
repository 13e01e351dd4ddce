//! Finds out whether data of one schema can be read with another one, by Confluent's rules and with its names.
//!
//! Definitions may refer to each other, so two schemas are compared as a set of pairs. Each pair counts as compatible
//! until a difference shows up in it or in one that it depends on; then the pairs that depend on it are looked at again.
//! This ends, because a pair never becomes compatible again.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::difference;
use super::rules::Rule;
use super::shape::{Criterion, Shape, View};
use crate::schema::{Difference, Policy, Reader};

/// Why data of `writer` cannot be read with `reader`.
pub(super) fn compare(reader: &[Rule], writer: &[Rule], role: Reader, policy: Policy) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader,
        writer,
        policy,
        pairs: Vec::new(),
        known: HashMap::new(),
        pending: BTreeSet::new(),
        current: 0,
        needed: Vec::new(),
        work: 0,
    };
    let root = comparison.pair(View::of(0), View::of(0), false);
    comparison.decide(root);
    let differences = comparison.report(role);
    if comparison.is_exhausted_by(0) { vec![difference::too_complex(role)] } else { differences }
}

/// Compared members and branches. More would keep a thread busy for seconds.
const WORK_MAX: usize = 1_000_000;
/// What a new pair counts: it also takes memory.
const PAIR_WORK: usize = 5;
/// Limits of what is reported: shared definitions can repeat a difference at any number of places.
const DIFFERENCES_MAX: usize = 1_000;
const VISITS_MAX: usize = 20_000;
const PATH_MAX: usize = 10_000;

/// The schemas of the two sides that are compared.
struct Pair {
    writer: View,
    reader: View,
    /// Inside `not`, the sides change their roles: `writer` is one of the reader's schemas.
    reversed: bool,
    compatible: bool,
    /// Whether differences were looked for at all.
    visited: bool,
    /// Pairs whose result depends on this one.
    dependents: Vec<usize>,
}

pub(super) struct Comparison<'a> {
    reader: &'a [Rule],
    writer: &'a [Rule],
    policy: Policy,
    pairs: Vec<Pair>,
    known: HashMap<(View, View, bool), usize>,
    pending: BTreeSet<usize>,
    /// The pair that is looked at, and those on which it depends.
    current: usize,
    needed: Vec<usize>,
    work: usize,
}

/// One step of the path into the two schemas that are compared, as Confluent writes it.
#[derive(Clone, Copy)]
pub(super) enum PathSegment<'a> {
    Here,
    Keyword(&'static str),
    Member(&'static str, &'a str),
    Item(usize),
}

pub(super) enum Finding<'a> {
    /// An incompatible change.
    Change(PathSegment<'a>, &'static str),
    /// The differences of another pair, if it has any.
    Pair(PathSegment<'a>, usize),
}

impl<'a> Comparison<'a> {
    /// The index of a pair on which the current one depends.
    pub(super) fn pair(&mut self, writer: View, reader: View, reversed: bool) -> usize {
        let (writers, readers) =
            if reversed { (self.reader, self.writer) } else { (self.writer, self.reader) };
        let (writer, reader) = (writer.target(writers), reader.target(readers));
        let next = self.pairs.len();
        let index = *self.known.entry((writer, reader, reversed)).or_insert(next);
        if index == next {
            let dependents = Vec::new();
            self.pairs.push(Pair { writer, reader, reversed, compatible: true, visited: false, dependents });
            self.work += PAIR_WORK;
        }
        self.needed.push(index);
        self.work += 1;
        let dependents = &mut self.pairs[index].dependents;
        if dependents.last() != Some(&self.current) {
            dependents.push(self.current);
        }
        index
    }

    /// The same for schemas inside those of the current pair.
    pub(super) fn inner(&mut self, writer: View, reader: View) -> usize {
        self.pair(writer, reader, self.pairs[self.current].reversed)
    }

    /// Counts work. Once there was too much of it, results do not matter any more.
    pub(super) fn is_exhausted_by(&mut self, work: usize) -> bool {
        self.work += work;
        self.work > WORK_MAX
    }

    pub(super) fn is_compatible(&self, pair: usize) -> bool {
        self.pairs[pair].compatible
    }

    /// The rules of the current pair: the writer's and the reader's.
    pub(super) fn sides(&self) -> (&'a [Rule], &'a [Rule]) {
        if self.pairs[self.current].reversed {
            (self.reader, self.writer)
        } else {
            (self.writer, self.reader)
        }
    }

    /// Finds out whether a pair is compatible.
    fn decide(&mut self, pair: usize) {
        self.pending.insert(pair);
        // The latest pair first: those that it depends on come later, and their results are needed.
        while let Some(pair) = self.pending.pop_last()
            && !self.is_exhausted_by(0)
        {
            if !self.is_compatible(pair) {
                continue;
            }
            let findings = self.findings(pair);
            self.pairs[pair].visited = true;
            let changed = findings.iter().any(|finding| match finding {
                Finding::Change(_, kind) => !difference::is_tolerated(kind, self.policy),
                Finding::Pair(..) => false,
            });
            let differs = changed
                || findings.iter().any(|finding| match finding {
                    Finding::Change(..) => false,
                    Finding::Pair(_, pair) => !self.is_compatible(*pair),
                });
            // If the pair itself has a difference, the others do not matter. Most alternatives end here.
            if !changed {
                self.visit_needed();
            }
            if differs {
                self.pairs[pair].compatible = false;
                self.pending.extend(std::mem::take(&mut self.pairs[pair].dependents));
            }
        }
    }

    fn visit_needed(&mut self) {
        let Self { needed, pairs, pending, .. } = self;
        pending.extend(needed.iter().filter(|&&pair| !pairs[pair].visited));
    }

    fn findings(&mut self, pair: usize) -> Vec<Finding<'a>> {
        self.current = pair;
        self.needed.clear();
        self.work += 1;
        let Pair { writer, reader, .. } = self.pairs[pair];
        let (writers, readers) = self.sides();
        let mut found = Vec::new();
        let shapes = (writer.shape(writers), reader.shape(readers));
        if self.is_branch(&shapes, writer, reader) {
            return found;
        }
        let mut change = |keyword: &'static str, kind: &'static str| {
            found.push(Finding::Change(PathSegment::Keyword(keyword), kind))
        };
        match shapes {
            (Shape::Never, _) | (_, Shape::Any) => {}
            (Shape::Null, Shape::Null)
            | (Shape::Boolean, Shape::Boolean)
            | (Shape::Condition, Shape::Condition) => {}
            (Shape::Const(old), Shape::Const(new)) => {
                if old != new {
                    change("const", "ENUM_ARRAY_CHANGED");
                }
            }
            (Shape::Enum(old), Shape::Enum(new)) => match (new.contains_all(old), old.contains_all(new)) {
                (true, _) => {}
                (false, true) => change("enum", "ENUM_ARRAY_NARROWED"),
                (false, false) => change("enum", "ENUM_ARRAY_CHANGED"),
            },
            (Shape::Text(old), Shape::Text(new)) => super::limits::text(old, new, &mut change),
            (Shape::Number { limits: old, integer: was }, Shape::Number { limits: new, integer: is }) => {
                super::limits::number(old, new, &mut change);
                if is && !was {
                    found.push(Finding::Change(PathSegment::Here, "TYPE_NARROWED"));
                }
            }
            (Shape::Object(old), Shape::Object(new)) => super::members::object(self, old, new, &mut found),
            (Shape::Array(old), Shape::Array(new)) => super::members::array(self, old, new, &mut found),
            (Shape::Not(old), Shape::Not(new)) => {
                let reversed = !self.pairs[pair].reversed;
                let inner = self.pair(new, old, reversed);
                if !self.is_compatible(inner) {
                    found.push(Finding::Change(PathSegment::Keyword("not"), "NOT_TYPE_EXTENDED"));
                }
            }
            (Shape::Combined(old, writers), Shape::Combined(new, readers)) => {
                self.combined((old, &writers), (new, &readers), &mut found);
            }
            _ if writers[writer.rule].is_connect_bytes && readers[reader.rule].is_connect_bytes => {}
            _ => found.push(Finding::Change(PathSegment::Here, "TYPE_CHANGED")),
        }
        found
    }

    /// Whether one side is a combination and the other one fits a branch of it that is enough.
    fn is_branch(&mut self, shapes: &(Shape<'_>, Shape<'_>), writer: View, reader: View) -> bool {
        let pairs: Vec<_> = match shapes {
            (Shape::Combined(..), Shape::Combined(..)) => return false,
            (_, Shape::Combined(criterion, views)) if *criterion != Criterion::All || views.len() == 1 => {
                views.iter().map(|&view| self.inner(writer, view)).collect()
            }
            (Shape::Combined(criterion, views), _) if *criterion == Criterion::All || views.len() == 1 => {
                views.iter().map(|&view| self.inner(view, reader)).collect()
            }
            _ => return false,
        };
        pairs.into_iter().any(|pair| self.is_compatible(pair))
    }

    fn combined(
        &mut self,
        old: (Criterion, &[View]),
        new: (Criterion, &[View]),
        found: &mut Vec<Finding<'a>>,
    ) {
        let mut change = |kind| found.push(Finding::Change(PathSegment::Here, kind));
        let ((old, writers), (new, readers)) = (old, new);
        let wider = old == new
            || new == Criterion::Any
            || writers.len() == 1 && (readers.len() == 1 || new == Criterion::One)
            || readers.len() == 1 && old == Criterion::All;
        if !wider {
            change("COMBINED_TYPE_CHANGED");
            return;
        }
        if writers.len() < readers.len() && new == Criterion::All {
            change("PRODUCT_TYPE_EXTENDED");
        }
        if writers.len() > readers.len() && old != Criterion::All {
            change("SUM_TYPE_NARROWED");
        }
        if !self.can_be_paired(writers, readers) {
            change("COMBINED_TYPE_SUBSCHEMAS_CHANGED");
        }
    }

    /// Whether each branch of the side with fewer of them has a compatible one of its own on the other side.
    fn can_be_paired(&mut self, writers: &[View], readers: &[View]) -> bool {
        // Most branches did not change, or stand at the same place. Only if that does not help, all are compared.
        let probable = self.probable_pairs(writers, readers);
        let probable: Vec<_> =
            probable.into_iter().map(|(old, new)| self.inner(writers[old], readers[new])).collect();
        if probable.into_iter().all(|pair| self.is_compatible(pair)) {
            return true;
        }
        let mut edges = Vec::new();
        for &writer in writers {
            let pairs: Vec<_> = readers.iter().map(|&reader| self.inner(writer, reader)).collect();
            if self.is_exhausted_by(0) {
                return true;
            }
            let compatible = pairs.iter().enumerate().filter(|(_, pair)| self.is_compatible(**pair));
            edges.push(compatible.map(|(index, _)| index).collect());
        }
        largest_matching(&edges, readers.len()) == writers.len().min(readers.len())
    }

    fn probable_pairs(&self, writers: &[View], readers: &[View]) -> Vec<(usize, usize)> {
        let (old, new) = self.sides();
        let places: HashMap<_, _> =
            readers.iter().enumerate().map(|(index, view)| (view.print(new), index)).collect();
        let same = |(index, view): (usize, &View)| Some((index, *places.get(&view.print(old))?));
        let mut pairs: Vec<_> = writers.iter().enumerate().filter_map(same).collect();
        let paired_old: HashSet<_> = pairs.iter().map(|(old, _)| *old).collect();
        let paired_new: HashSet<_> = pairs.iter().map(|(_, new)| *new).collect();
        let left_old = (0..writers.len()).filter(|index| !paired_old.contains(index));
        let left_new = (0..readers.len()).filter(|index| !paired_new.contains(index));
        pairs.extend(left_old.zip(left_new));
        pairs
    }

    /// Walks from the whole schemas to the differences. The order is that of the findings.
    fn report(&mut self, role: Reader) -> Vec<Difference> {
        enum Step {
            Enter(usize, String),
            Leave(usize),
            Write(&'static str, String),
        }
        let mut differences = Vec::new();
        let mut open = HashSet::new();
        let mut steps = vec![Step::Enter(0, String::new())];
        let mut visits = 0;
        while let Some(step) = steps.pop() {
            match step {
                Step::Leave(pair) => {
                    open.remove(&pair);
                }
                Step::Write(kind, path) => differences.push(difference::new(kind, &path, role)),
                Step::Enter(pair, path) => {
                    visits += 1;
                    if self.is_compatible(pair) || path.len() > PATH_MAX || !open.insert(pair) {
                        continue;
                    }
                    steps.push(Step::Leave(pair));
                    // Decide also what did not matter for the result.
                    self.findings(pair);
                    self.visit_needed();
                    self.decide(pair);
                    let findings = self.findings(pair);
                    steps.extend(findings.into_iter().rev().filter_map(|finding| match finding {
                        Finding::Change(_, kind) if difference::is_tolerated(kind, self.policy) => None,
                        Finding::Change(place, kind) => Some(Step::Write(kind, place.below(&path))),
                        Finding::Pair(place, pair) => Some(Step::Enter(pair, place.below(&path))),
                    }));
                }
            }
            if differences.len() >= DIFFERENCES_MAX || visits > VISITS_MAX {
                break;
            }
        }
        if differences.is_empty() && !self.is_compatible(0) {
            differences.push(difference::new("TYPE_CHANGED", "", role));
        }
        differences
    }
}

impl PathSegment<'_> {
    fn below(self, path: &str) -> String {
        let join = |below: &str| if path.is_empty() { below.to_owned() } else { format!("{path}/{below}") };
        match self {
            Self::Here => path.to_owned(),
            Self::Keyword(keyword) => join(keyword),
            Self::Member(keyword, name) => join(&format!("{keyword}/{name}")),
            Self::Item(index) => join(&format!("items/{index}")),
        }
    }
}

/// The most pairs in which no index occurs twice; `edges` are the partners of each index on the left. Every round looks
/// for a path on which one more index gets a partner when the others change theirs.
fn largest_matching(edges: &[Vec<usize>], right: usize) -> usize {
    let mut partners: Vec<Option<usize>> = vec![None; right];
    let mut size = 0;
    for start in 0..edges.len() {
        let mut from: Vec<Option<usize>> = vec![None; right];
        let mut queue = vec![start];
        let mut end = None;
        while let Some(left) = queue.pop()
            && end.is_none()
        {
            for &next in &edges[left] {
                if from[next].is_some() {
                    continue;
                }
                from[next] = Some(left);
                match partners[next] {
                    Some(other) => queue.push(other),
                    None => {
                        end = Some(next);
                        break;
                    }
                }
            }
        }
        size += usize::from(end.is_some());
        while let Some(place) = end
            && let Some(left) = from[place]
        {
            let previous = partners.iter().position(|partner| *partner == Some(left));
            partners[place] = Some(left);
            end = previous.filter(|_| left != start);
        }
    }
    size
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_matching_is_as_large_as_possible() {
        assert_eq!(largest_matching(&[vec![0, 1], vec![0]], 2), 2);
        assert_eq!(largest_matching(&[vec![0], vec![0]], 2), 1);
        assert_eq!(largest_matching(&[vec![0, 1], vec![0, 2], vec![0]], 3), 3);
        assert_eq!(largest_matching(&[vec![1], vec![1, 2], vec![0, 2], vec![2, 3]], 4), 4);
        assert_eq!(largest_matching(&[], 3), 0);
    }
}
