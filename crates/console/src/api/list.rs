//! Lists: filtered, sorted and divided into pages here, because a browser should not load 10,000 rows for 40.

use super::plan;
use crate::http::problem::Problem;
use crate::http::query::Query;
use crate::state::Missing;
use serde::Serialize;
use serde_json::{Map, Value};
use std::cmp::Ordering;

/// The rows of a page without a wish, and at most.
const ROWS: usize = 200;
const ROWS_MAX: usize = 1_000;

/// Tests of rows, by name.
pub(crate) type Tests<R> = &'static [(&'static str, fn(&R) -> bool)];

/// A row of a list.
pub(crate) trait Row: Sized + 'static {
    /// What the list can be reduced to, by the value of `only`.
    const ONLY: Tests<Self>;

    fn name(&self) -> &str;

    /// Whether a word of the filter, in lower case, is in it.
    fn has(&self, word: &str) -> bool {
        self.name().to_lowercase().contains(word)
    }

    /// The figure that a column sorts by. `None` for names and unknown columns.
    fn figure(&self, column: &str) -> Option<f64>;
}

/// The part of a list that a page shows.
#[derive(Debug)]
pub(crate) struct Part<R> {
    pub(crate) rows: Vec<R>,
    total: usize,
    shown: usize,
    next: Option<usize>,
    only: Map<String, Value>,
}

/// The response with a part of a list.
#[derive(Serialize)]
struct Page<'a, S> {
    /// All rows that the user may see.
    total: usize,
    /// The rows that match.
    shown: usize,
    rows: &'a [S],
    /// The number of rows for each value of `only`.
    only: &'a Map<String, Value>,
    missing: &'a Missing,
    at: i64,
    /// Where the next page begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// Selects the rows of a page by `q`, `only`, `sort`, `limit` and `after`.
pub(crate) fn part<R: Row>(mut rows: Vec<R>, query: &Query) -> Result<Part<R>, Problem> {
    let total = rows.len();
    let count = |(name, test): &(&str, fn(&R) -> bool)| {
        ((*name).to_owned(), rows.iter().filter(|row| test(row)).count().into())
    };
    let only = R::ONLY.iter().map(count).collect();
    if let Some(wanted) = query.text("only") {
        let test = R::ONLY.iter().find(|(name, _)| *name == wanted);
        let (_, test) = test.ok_or_else(|| Problem::invalid(format!("only={wanted} is unknown")))?;
        rows.retain(test);
    }
    let words: Vec<String> =
        query.text("q").unwrap_or_default().split_whitespace().map(str::to_lowercase).collect();
    rows.retain(|row| words.iter().all(|word| row.has(word)));
    let sort = query.text("sort").unwrap_or("name");
    let (column, is_descending) = sort.strip_prefix('-').map_or((sort, false), |column| (column, true));
    let from = query.number::<usize>("after")?.unwrap_or(0);
    let limit = query.number("limit")?.unwrap_or(ROWS).clamp(1, ROWS_MAX);
    let (shown, until) = (rows.len(), from.saturating_add(limit));
    let next = Some(until).filter(|next| *next < shown);
    // Pairs of a figure and a place are sorted, because rows may be large.
    let mut keyed: Vec<(Option<f64>, usize)> = rows.iter().map(|row| row.figure(column)).zip(0..).collect();
    let compare = |a: &(Option<f64>, usize), b: &(Option<f64>, usize)| {
        order((a.0, &rows[a.1]), (b.0, &rows[b.1]), is_descending)
    };
    if until < shown {
        // Only the rows of this page and of those before it have to be in order.
        keyed.select_nth_unstable_by(until, compare);
        keyed.truncate(until);
    }
    keyed.sort_unstable_by(compare);
    let mut rows: Vec<Option<R>> = rows.into_iter().map(Some).collect();
    let rows = keyed.into_iter().skip(from).filter_map(|(_, place)| rows[place].take()).collect();
    Ok(Part { rows, total, shown, next, only })
}

impl<R> Part<R> {
    pub(crate) fn json(&self, rows: &[impl Serialize], missing: &Missing, at: i64) -> Value {
        let next = self.next.map(|next| next.to_string());
        plan::json(&Page { total: self.total, shown: self.shown, rows, only: &self.only, missing, at, next })
    }
}

/// Figures in their order, unknown ones last, and equal ones by name.
fn order<R: Row>(a: (Option<f64>, &R), b: (Option<f64>, &R), is_descending: bool) -> Ordering {
    let directed = |order: Ordering| if is_descending { order.reverse() } else { order };
    let by_name = || a.1.name().cmp(b.1.name());
    match (a.0, b.0) {
        (Some(first), Some(second)) => directed(first.total_cmp(&second)).then_with(by_name),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => directed(by_name()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fruit(&'static str, Option<f64>);

    impl Row for Fruit {
        const ONLY: &'static [(&'static str, fn(&Self) -> bool)] = &[("heavy", |row| row.1 > Some(2.0))];
        fn name(&self) -> &str {
            self.0
        }
        fn figure(&self, column: &str) -> Option<f64> {
            self.1.filter(|_| column == "weight")
        }
    }

    fn names(query: &str) -> (Vec<&'static str>, Option<usize>, usize) {
        let all = vec![
            Fruit("plum", Some(1.0)),
            Fruit("Apple", Some(3.0)),
            Fruit("pear", None),
            Fruit("fig", Some(1.0)),
        ];
        let part = part(all, &Query::parse(query)).unwrap();
        (part.rows.iter().map(|row| row.0).collect(), part.next, part.shown)
    }

    #[test]
    fn rows_are_sorted_and_unknown_figures_are_last() {
        assert_eq!(names("sort=-weight").0, ["Apple", "fig", "plum", "pear"]);
        assert_eq!(names("sort=weight").0, ["fig", "plum", "Apple", "pear"]);
        assert_eq!(names("sort=-name").0, ["plum", "pear", "fig", "Apple"]);
    }

    #[test]
    fn rows_are_filtered_and_divided() {
        assert_eq!(names("q=P+L").0, ["Apple", "plum"]);
        assert_eq!(names("only=heavy").0, ["Apple"]);
        assert_eq!(names("limit=3"), (vec!["Apple", "fig", "pear"], Some(3), 4));
        assert_eq!(names("limit=3&after=3"), (vec!["plum"], None, 4));
        assert!(part(Vec::<Fruit>::new(), &Query::parse("only=ripe")).is_err());
    }
}
