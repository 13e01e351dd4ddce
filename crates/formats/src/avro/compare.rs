//! Whether one schema can read the data of another: Avro's schema resolution, with the differences that Confluent's
//! registry reports.
//!
//! Types can contain themselves, so the question is answered for pairs of a reader's and a writer's type: all pairs
//! that matter are collected, each is assumed to be compatible, and failures spread to the pairs that depend on them.
//! Nothing here is recursive, and each pair is looked at once.

use std::collections::{HashMap, HashSet};

use super::tree::{Enum, Field, Fixed, Named, Primitive, Record, Shape, Tree, TypeId};
use crate::schema::{Difference, Reader};

/// Two schemas of 1 MB can have this many pairs only if they were made for it.
const PAIRS_MAX: usize = 1 << 18;
/// The differences that are reported have about this many bytes at most.
const REPORT_MAX: usize = 1 << 19;

/// A type of the reader and a type of the writer.
type Pair = (TypeId, TypeId);

pub(super) fn differences(reader: &Tree, writer: &Tree, role: Reader) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader,
        writer,
        role,
        verdicts: Vec::new(),
        numbers: HashMap::new(),
        branches: HashMap::new(),
    };
    if !comparison.explore((reader.root, writer.root)) {
        return vec![Difference {
            kind: "TYPE_MISMATCH",
            description: "The schemas are too complex to be compared".to_owned(),
            info: String::new(),
        }];
    }
    if comparison.verdicts[0].fails { comparison.report() } else { Vec::new() }
}

struct Comparison<'a> {
    reader: &'a Tree,
    writer: &'a Tree,
    role: Reader,
    verdicts: Vec<Verdict>,
    numbers: HashMap<Pair, usize>,
    /// The branches of the reader's unions by name without namespace and by alias.
    branches: HashMap<TypeId, HashMap<&'a str, Vec<TypeId>>>,
}

struct Verdict {
    pair: Pair,
    fails: bool,
    /// How many of the pairs that this one depends on have to fail before it does.
    tolerates: usize,
    /// The pairs that depend on this one.
    dependents: Vec<usize>,
}

/// What the comparison of two types consists of.
enum Part {
    Fault(Fault),
    /// All of these have to be compatible, except for a reader's union, which needs one.
    Pair(Step, Pair),
}

struct Fault {
    step: Step,
    kind: &'static str,
    info: String,
}

/// A step into a schema; together they make the path in a message.
#[derive(Clone, Copy)]
enum Step {
    Here,
    Named(&'static str),
    Branch(usize),
    Field(usize),
    FieldType(usize),
}

impl<'a> Comparison<'a> {
    /// Finds the verdicts on all pairs; false if there are too many.
    fn explore(&mut self, root: Pair) -> bool {
        self.number(root);
        let mut failed = Vec::new();
        let (mut next, mut work) = (0, 0);
        while let Some(&Verdict { pair, .. }) = self.verdicts.get(next) {
            let parts = self.parts(pair);
            work += parts.len();
            if work > PAIRS_MAX {
                return false;
            }
            let any = self.is_choice(pair);
            self.verdicts[next].tolerates = if any { parts.len() } else { 1 };
            if any && parts.is_empty() {
                failed.push(next);
            }
            for part in parts {
                match part {
                    Part::Fault(_) => failed.push(next),
                    Part::Pair(_, pair) => {
                        let number = self.number(pair);
                        self.verdicts[number].dependents.push(next);
                    }
                }
            }
            next += 1;
        }
        self.spread(failed);
        true
    }

    fn number(&mut self, pair: Pair) -> usize {
        *self.numbers.entry(pair).or_insert_with(|| {
            self.verdicts.push(Verdict { pair, fails: false, tolerates: 0, dependents: Vec::new() });
            self.verdicts.len() - 1
        })
    }

    fn spread(&mut self, mut failed: Vec<usize>) {
        while let Some(number) = failed.pop() {
            let verdict = &mut self.verdicts[number];
            if std::mem::replace(&mut verdict.fails, true) {
                continue;
            }
            for dependent in std::mem::take(&mut verdict.dependents) {
                let dependent_verdict = &mut self.verdicts[dependent];
                dependent_verdict.tolerates = dependent_verdict.tolerates.saturating_sub(1);
                if dependent_verdict.tolerates == 0 {
                    failed.push(dependent);
                }
            }
        }
    }

    /// The reader has a union and needs one branch for the writer's type.
    fn is_choice(&self, (reader, writer): Pair) -> bool {
        matches!(self.reader.shape(reader), Shape::Union(_))
            && !matches!(self.writer.shape(writer), Shape::Union(_))
    }

    fn parts(&mut self, (reader, writer): Pair) -> Vec<Part> {
        let shapes = (self.reader.shape(reader), self.writer.shape(writer));
        match shapes {
            (_, Shape::Union(union)) => {
                let branches = union.branches.iter().enumerate();
                branches
                    .map(|(position, branch)| Part::Pair(Step::Branch(position), (reader, *branch)))
                    .collect()
            }
            (Shape::Union(_), _) => {
                let candidates = self.candidates(reader, writer).into_iter();
                candidates.map(|branch| Part::Pair(Step::Here, (branch, writer))).collect()
            }
            (Shape::Primitive(a), Shape::Primitive(b)) if a.reads(*b) => Vec::new(),
            (Shape::Array(a), Shape::Array(b)) => vec![Part::Pair(Step::Named("items"), (*a, *b))],
            (Shape::Map(a), Shape::Map(b)) => vec![Part::Pair(Step::Named("values"), (*a, *b))],
            (Shape::Fixed(a), Shape::Fixed(b)) => {
                name_fault(&a.named, &b.named).into_iter().chain(size_fault(a, b)).collect()
            }
            (Shape::Enum(a), Shape::Enum(b)) => {
                name_fault(&a.named, &b.named).into_iter().chain(symbols_fault(a, b)).collect()
            }
            (Shape::Record(a), Shape::Record(b)) => {
                let fields = a
                    .fields
                    .iter()
                    .enumerate()
                    .filter_map(|(position, field)| field_part(position, field, b));
                name_fault(&a.named, &b.named).into_iter().chain(fields).collect()
            }
            (a, b) => {
                let (a, b) = (a.kind().to_uppercase(), b.kind().to_uppercase());
                let info = format!("reader type: {a} not compatible with writer type: {b}");
                vec![Part::Fault(Fault { step: Step::Here, kind: "TYPE_MISMATCH", info })]
            }
        }
    }

    /// The branches of the reader's union that may read the writer's type.
    fn candidates(&mut self, reader: TypeId, writer: TypeId) -> Vec<TypeId> {
        let tree = self.reader;
        let Shape::Union(union) = tree.shape(reader) else { return Vec::new() };
        let branch = |name: &str| union.positions.get(name).map(|position| union.branches[*position]);
        let shape = self.writer.shape(writer);
        if let Shape::Primitive(writer) = shape {
            let readers = Primitive::ALL.into_iter().filter(|reader| reader.reads(*writer));
            return readers.filter_map(|reader| branch(reader.name())).collect();
        }
        let Some(named) = shape.named() else { return branch(shape.kind()).into_iter().collect() };
        let names = self.branches.entry(reader).or_insert_with(|| {
            let mut names: HashMap<&str, Vec<TypeId>> = HashMap::new();
            for (id, named) in union.branches.iter().filter_map(|id| Some((*id, tree.shape(*id).named()?))) {
                names.entry(named.name.simple()).or_default().push(id);
                named.aliases.iter().for_each(|alias| names.entry(alias.full()).or_default().push(id));
            }
            names
        });
        let mut found: Vec<TypeId> = Vec::new();
        for name in [named.name.simple(), named.name.full()] {
            found.extend(names.get(name).into_iter().flatten());
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    /// The differences in the order of the schema.
    fn report(&mut self) -> Vec<Difference> {
        let mut walk =
            Walk { places: vec![(0, Step::Here)], open: HashSet::new(), seen: HashSet::new(), work: 0 };
        let mut differences = Vec::new();
        let mut size = 0;
        let mut steps = vec![Visit::Enter(0, self.verdicts[0].pair)];
        while let Some(visit) = steps.pop() {
            let (place, pair) = match visit {
                Visit::Enter(place, pair) => (place, pair),
                Visit::Leave(pair) => {
                    walk.open.remove(&pair);
                    continue;
                }
                Visit::Fault(place, fault) => {
                    let difference = self.difference(&walk.path(place), &fault);
                    size += difference.description.len() + difference.info.len();
                    differences.push(difference);
                    if size > REPORT_MAX {
                        break;
                    }
                    continue;
                }
            };
            if self.is_choice(pair) {
                steps.extend(self.missing_branch(pair, &mut walk).map(|fault| Visit::Fault(place, fault)));
                continue;
            }
            // Types that are used at several places are reported once.
            if self.reader.shape(pair.0).named().is_some() {
                if !walk.seen.insert(pair) {
                    continue;
                }
                walk.open.insert(pair);
                steps.push(Visit::Leave(pair));
            }
            let parts = self.parts(pair).into_iter().rev();
            steps.extend(parts.map(|part| match part {
                Part::Fault(fault) => Visit::Fault(walk.step(place, fault.step), fault),
                Part::Pair(step, pair) => Visit::Enter(walk.step(place, step), pair),
            }));
        }
        differences
    }

    fn missing_branch(&mut self, pair: Pair, walk: &mut Walk) -> Option<Fault> {
        if !self.fails_alone(pair, walk) {
            return None;
        }
        let writer = self.writer.shape(pair.1).kind().to_uppercase();
        let info = format!("reader union lacking writer type: {writer}");
        Some(Fault { step: Step::Here, kind: "MISSING_UNION_BRANCH", info })
    }

    /// Whether the pair fails even if the records around it are taken for compatible. Where a record contains itself,
    /// its differences would otherwise be repeated as missing branches.
    fn fails_alone(&mut self, pair: Pair, walk: &mut Walk) -> bool {
        let mut seen = HashSet::new();
        let mut rest = vec![pair];
        while let Some(pair) = rest.pop() {
            let fails = self.numbers.get(&pair).is_some_and(|number| self.verdicts[*number].fails);
            if !fails || walk.open.contains(&pair) || !seen.insert(pair) {
                continue;
            }
            let parts = self.parts(pair);
            walk.work += parts.len();
            if parts.is_empty() || walk.work > PAIRS_MAX {
                return true;
            }
            for part in parts {
                match part {
                    Part::Fault(_) => return true,
                    Part::Pair(_, pair) => rest.push(pair),
                }
            }
        }
        false
    }

    fn difference(&self, path: &str, fault: &Fault) -> Difference {
        let (reader, writer) = self.role.names();
        let info = &fault.info;
        let description = match fault.kind {
            "FIXED_SIZE_MISMATCH" => format!(
                "The size of FIXED type field at path '{path}' in the {reader} schema does not match with the {writer} schema"
            ),
            "NAME_MISMATCH" => format!("The name of the schema has changed (path '{path}')"),
            "MISSING_ENUM_SYMBOLS" => format!(
                "The {reader} schema is missing enum symbols '{info}' at path '{path}' in the {writer} schema"
            ),
            "MISSING_UNION_BRANCH" => format!(
                "The {reader} schema is missing a type inside a union field at path '{path}' in the {writer} schema"
            ),
            "READER_FIELD_MISSING_DEFAULT_VALUE" => format!(
                "The field '{info}' at path '{path}' in the {reader} schema has no default value and is missing in the {writer} schema"
            ),
            _ => format!(
                "The type (path '{path}') of a field in the {reader} schema does not match with the {writer} schema"
            ),
        };
        Difference { kind: fault.kind, description, info: fault.info.clone() }
    }
}

enum Visit {
    Enter(usize, Pair),
    Leave(Pair),
    Fault(usize, Fault),
}

struct Walk {
    /// Each place is a step from another one. The first is the schema itself.
    places: Vec<(usize, Step)>,
    /// The named types around the current place.
    open: HashSet<Pair>,
    seen: HashSet<Pair>,
    /// How many parts [`Comparison::fails_alone`] has looked at.
    work: usize,
}

impl Walk {
    fn step(&mut self, place: usize, step: Step) -> usize {
        if matches!(step, Step::Here) {
            return place;
        }
        self.places.push((place, step));
        self.places.len() - 1
    }

    fn path(&self, mut place: usize) -> String {
        let mut steps = Vec::new();
        while place > 0 {
            let (outer, step) = self.places[place];
            steps.push(match step {
                Step::Here => String::new(),
                Step::Named(name) => format!("/{name}"),
                Step::Branch(position) => format!("/{position}"),
                Step::Field(position) => format!("/fields/{position}"),
                Step::FieldType(position) => format!("/fields/{position}/type"),
            });
            place = outer;
        }
        steps.reverse();
        if steps.is_empty() { "/".to_owned() } else { steps.concat() }
    }
}

/// Namespaces do not count, except in aliases.
fn name_fault(reader: &Named, writer: &Named) -> Option<Part> {
    let same = reader.name.simple() == writer.name.simple() || reader.aliases.contains(&writer.name);
    let info = || format!("expected: {}", writer.name.full());
    (!same).then(|| Part::Fault(Fault { step: Step::Named("name"), kind: "NAME_MISMATCH", info: info() }))
}

fn size_fault(reader: &Fixed, writer: &Fixed) -> Option<Part> {
    let info = || format!("expected: {}, found: {}", writer.size, reader.size);
    let fault = || Fault { step: Step::Named("size"), kind: "FIXED_SIZE_MISMATCH", info: info() };
    (reader.size != writer.size).then(|| Part::Fault(fault()))
}

fn symbols_fault(reader: &Enum, writer: &Enum) -> Option<Part> {
    let unknown = writer.symbols.iter().filter(|symbol| !reader.positions.contains_key(*symbol));
    let mut unknown: Vec<&str> = unknown.map(String::as_str).collect();
    if unknown.is_empty() || reader.default.is_some() {
        return None;
    }
    unknown.sort_unstable();
    let info = format!("[{}]", unknown.join(", "));
    Some(Part::Fault(Fault { step: Step::Named("symbols"), kind: "MISSING_ENUM_SYMBOLS", info }))
}

/// The writer's field has the name or an alias of the reader's.
fn field_part(position: usize, field: &Field, writer: &Record) -> Option<Part> {
    let names = std::iter::once(&field.name).chain(&field.aliases);
    let mut found: Vec<usize> = names.filter_map(|name| writer.positions.get(name).copied()).collect();
    found.sort_unstable();
    found.dedup();
    let fault = |kind, info| Some(Part::Fault(Fault { step: Step::Field(position), kind, info }));
    match found[..] {
        [] if field.default.is_some() => None,
        [] => fault("READER_FIELD_MISSING_DEFAULT_VALUE", field.name.clone()),
        [found] => Some(Part::Pair(Step::FieldType(position), (field.kind, writer.fields[found].kind))),
        _ => {
            fault("NAME_MISMATCH", format!("the name and the aliases of {} match several fields", field.name))
        }
    }
}
