//! The Prometheus queries that the project ships, and the metrics that they name.

use crate::shell::root;

pub(crate) const ALERTS: &str = "packaging/alerts.yml";

/// The text between backquotes in the first column of the table of queries.
pub(crate) fn of_the_docs() -> Result<Vec<String>, String> {
    found_in("docs/operating/metrics.md", |page| {
        let table = page.split("| query |").nth(1).unwrap_or_default();
        table
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split('`').next())
            .map(str::to_owned)
            .collect()
    })
}

/// Those of the panels, with values for Grafana's variables, and the series from which variables get their values.
pub(crate) fn of_the_dashboard() -> Result<Vec<String>, String> {
    found_in("packaging/dashboard.json", |json| {
        let json = json.replace("\\\"", "'").replace("$job", "ottla").replace("$__rate_interval", "1m");
        let panels = json.split("\"expr\":").skip(1).filter_map(|rest| rest.split('"').nth(1));
        let variables = json.split("label_values(").skip(1).filter_map(|rest| rest.split(',').next());
        panels.chain(variables).map(str::to_owned).collect()
    })
}

/// Each is one line that ends with a comparison and a number.
pub(crate) fn of_the_alerts() -> Result<Vec<String>, String> {
    found_in(ALERTS, |rules| {
        rules.lines().filter_map(|line| line.trim().strip_prefix("expr: ")).map(str::to_owned).collect()
    })
}

/// What an alert compares with its threshold.
pub(crate) fn measured(alert: &str) -> &str {
    alert.rsplitn(3, ' ').last().unwrap_or(alert)
}

/// The names in a query that are no functions, operators or labels.
pub(crate) fn metrics(query: &str) -> Vec<&str> {
    let is_in_name = |sign: char| sign.is_ascii_alphanumeric() || sign == '_';
    let (mut rest, mut names) = (query, Vec::new());
    while let Some(start) = rest.find(|sign| is_in_name(sign) || sign == '{' || sign == '[') {
        rest = &rest[start..];
        let (word, after) = rest.split_at(rest.find(|sign| !is_in_name(sign)).unwrap_or(rest.len()));
        let behind = |ends: &[char]| after.split_once(ends).map_or("", |(_, behind)| behind);
        rest = match word {
            "" => behind(&['}', ']']),
            "by" | "without" | "on" | "ignoring" => behind(&[')']),
            "and" | "or" | "unless" => after,
            _ if word.starts_with(|sign: char| sign.is_ascii_digit()) => after,
            _ if after.starts_with('(') || after.starts_with(" by ") || after.starts_with(" without ") => {
                after
            }
            _ => {
                names.push(word);
                after
            }
        };
    }
    names
}

fn found_in(file: &str, find: impl FnOnce(&str) -> Vec<String>) -> Result<Vec<String>, String> {
    let text = std::fs::read_to_string(root().join(file)).map_err(|error| format!("{file}: {error}"))?;
    let queries = find(&text);
    if queries.is_empty() { Err(format!("{file} has no queries")) } else { Ok(queries) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_metrics_are_found_in_a_query() {
        let query = "sum by (job, link) (rate(a_total{job=~'x.*'}[1m])) / b - time() < 0.5 or vector(0)";
        assert_eq!(super::metrics(query), ["a_total", "b"]);
    }
}
