//! `ottla acl apply`: makes the ACLs of a cluster those of a file.

use super::to_rule;
use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use clap::Args;
use client::{Acl, AclFilter, Admin, PatternType};
use serde_json::Value;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// `ottla acl apply`
#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// A file with all desired ACLs, as `ottla acl list --output json` prints them.
    file: PathBuf,
    /// Only show what would change.
    #[arg(long)]
    dry_run: bool,
    /// Keep ACLs that are not in the file.
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Apply {
    pub(super) async fn run(self) -> Done {
        let text = input::text::read(&self.file);
        let text = text.map_err(|error| in_file(&self.file, &error.to_string()))?;
        let wanted = parse(&text).map_err(|error| in_file(&self.file, &error))?;
        for (acl, flaw) in wanted.iter().filter_map(|acl| Some((acl, flaw(acl)?))) {
            note(&format!("warning: {}: {}: {flaw}", self.file.display(), to_rule(acl)));
        }
        let admin = self.connect.admin()?;
        let present = admin.describe_acls(&AclFilter::default()).await?;
        let added: Vec<Acl> = wanted.iter().filter(|acl| !present.contains(acl)).cloned().collect();
        let is_removed = |acl: &&Acl| !self.keep && !wanted.contains(acl);
        let removed: Vec<&Acl> = present.iter().filter(is_removed).collect();
        if !self.dry_run {
            // Added first: a user whose old ACL is replaced by a new one must not lose access in between.
            if !added.is_empty() {
                admin.create_acls(&added).await?;
            }
            for acl in &removed {
                remove(&admin, acl).await?;
            }
        }
        let (adds, removes) =
            if self.dry_run { ("would be added", "would be removed") } else { ("added", "removed") };
        added.iter().try_for_each(|acl| say(&format!("{adds}: {}", to_rule(acl))))?;
        removed.iter().try_for_each(|acl| say(&format!("{removes}: {}", to_rule(acl))))?;
        say(&format!("{} {adds}, {} {removes}, {} unchanged", added.len(), removed.len(), {
            present.len() - removed.len()
        }))
    }
}

async fn remove(admin: &Admin, acl: &Acl) -> Done {
    let filter = AclFilter {
        resource: Some(acl.resource),
        name: Some(acl.name.clone()),
        pattern: Some(acl.pattern),
        principal: Some(acl.principal.clone()),
        host: Some(acl.host.clone()),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
        ..AclFilter::default()
    };
    // It may be gone already.
    admin.delete_acls(&filter).await.map(drop).map_err(Failure::from)
}

/// Why an ACL that brokers accept is unlikely to match any request.
fn flaw(acl: &Acl) -> Option<&'static str> {
    let (kind, user) = acl.principal.split_once(':')?;
    let address = acl.host.split('/').next()?;
    if [kind, user, &acl.name].iter().any(|text| text.trim() != *text) {
        Some("spaces around a name are part of it")
    } else if user.is_empty() {
        Some("the principal has no name")
    } else if ["User", "Group", "Role"].iter().any(|known| kind != *known && kind.eq_ignore_ascii_case(known))
    {
        Some("the type of a principal is case-sensitive")
    } else {
        (acl.host != "*" && address.parse::<IpAddr>().is_err()).then_some("the host is not an IP address")
    }
}

fn in_file(file: &Path, error: &str) -> Failure {
    Failure::usage(format!("{}: {error}", file.display()))
}

fn parse(text: &str) -> Result<Vec<Acl>, String> {
    let value: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let acls =
        value.as_array().ok_or("expected a list of ACLs, as `ottla acl list --output json` prints it")?;
    let parsed = acls
        .iter()
        .enumerate()
        .map(|(at, acl)| acl_of(acl).map_err(|error| format!("ACL {} of the file: {error}", at + 1)));
    let mut parsed = parsed.collect::<Result<Vec<_>, _>>()?;
    parsed.sort();
    parsed.dedup();
    Ok(parsed)
}

fn acl_of(value: &Value) -> Result<Acl, String> {
    const KEYS: [&str; 7] = ["principal", "permission", "operation", "resource", "name", "pattern", "host"];
    let object = value.as_object().ok_or("expected an object")?;
    if let Some(key) = object.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!("unknown key {key}; expected {}", KEYS.join(", ")));
    }
    let text = |key: &str| object.get(key).and_then(Value::as_str).ok_or_else(|| format!("{key} is missing"));
    let word = |key: &str, default| if object.contains_key(key) { text(key) } else { Ok(default) };
    let principal = text("principal")?;
    if !principal.contains(':') {
        return Err(format!("invalid principal {principal}: write User:{principal}"));
    }
    if text("name")?.is_empty() {
        return Err("name is empty: write * for all resources".to_owned());
    }
    Ok(Acl {
        resource: parsed("resource", text("resource")?)?,
        name: text("name")?.to_owned(),
        pattern: parsed::<PatternType>("pattern", word("pattern", "literal")?)?,
        principal: principal.to_owned(),
        host: word("host", "*")?.to_owned(),
        operation: parsed("operation", text("operation")?)?,
        permission: parsed("permission", word("permission", "allow")?)?,
    })
}

fn parsed<T: std::str::FromStr>(key: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("invalid {key} {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_listed_can_be_applied() {
        let text = r#"[{"principal": "User:a", "permission": "DENY", "operation": "READ", "resource": "TOPIC",
            "name": "orders-", "pattern": "PREFIXED", "host": "10.0.0.0/8"}]"#;
        let acls = parse(text).unwrap();
        assert_eq!(acls.len(), 1);
        assert_eq!(
            parse(&Value::Array(vec![Value::String(String::new())]).to_string()).unwrap_err(),
            "ACL 1 of the file: expected an object"
        );
        assert_eq!(
            parse(&super::super::json(&acls[0]).to_string().replace('{', "[{").replace('}', "}]")).unwrap(),
            acls
        );
    }

    #[test]
    fn an_acl_that_cannot_match_is_flagged() {
        let good = r#"[{"principal": "User:a", "operation": "read", "resource": "topic", "name": "t", "host": "::1/128"}]"#;
        let flaw_with = |from, to| flaw(&parse(&good.replace(from, to)).unwrap()[0]);
        assert_eq!(flaw_with("::1/128", "*"), None);
        for (from, to) in
            [(":a", ":a "), (":a", ":"), ("User", "user"), ("\"t\"", "\" t\""), ("::1/128", "db-1")]
        {
            assert!(flaw_with(from, to).is_some(), "{to}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        let error = |acl: &str| parse(&format!("[{acl}]")).unwrap_err();
        assert_eq!(error("{}"), "ACL 1 of the file: principal is missing");
        assert!(error(r#"{"principal": "a"}"#).ends_with("invalid principal a: write User:a"));
        assert!(error(r#"{"user": "a"}"#).contains("unknown key user; expected principal"));
        let full = r#"{"principal": "User:a", "operation": "eat", "resource": "topic", "name": "t"}"#;
        assert!(error(full).ends_with("invalid operation eat"));
    }
}
