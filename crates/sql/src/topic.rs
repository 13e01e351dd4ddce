//! The options of the connectors `kafka` and `upsert-kafka`.

use crate::encoding::{FORMATS, Format, TIMESTAMP_FORMAT};
use crate::parser::Setting;
use crate::table::{Connector, Start, Table};
use crate::{Error, Result};

/// The beginnings of options that cannot change a result, with the reason.
const WITHOUT_EFFECT: [(&[&str], &str); 4] = [
    (&["sink.parallelism", "scan.parallelism"], "a job is one process"),
    (
        &["sink.delivery-guarantee", "sink.semantic", "sink.transaction", "sink.buffer-flush."],
        "a job commits every 100 ms, exactly once",
    ),
    (&["scan.topic-partition-discovery.interval"], "new partitions are found within two seconds"),
    (
        &["scan.watermark.alignment.", "scan.watermark.emit.strategy"],
        "watermarks are always aligned, and advance with each record",
    ),
];

/// Options that are read together with others.
const DEPENDENT: [&str; 5] = [
    "format",
    "value.format",
    "key.format",
    "scan.startup.timestamp-millis",
    "scan.startup.specific-offsets",
];

fn find<'a>(options: &'a [Setting], keys: &[&str]) -> Option<&'a Setting> {
    options.iter().rfind(|option| keys.contains(&option.key.as_str()))
}

impl Table {
    /// Returns warnings about the options without an effect.
    pub(crate) fn configure_topic(&mut self, options: &[Setting]) -> Result<Vec<String>> {
        let has_format = find(options, &["format"]).is_some();
        let format = |keys| find(options, keys).map_or(Ok(Format::Json), |option| option.choose(&FORMATS));
        (self.value.format, self.record_key.encoding.format) =
            (format(if has_format { &["format"] } else { &["value.format"] })?, format(&["key.format"])?);
        let overridden = find(options, &["value.format"])
            .filter(|option| has_format && option.value != self.value.format.name());
        let mut warnings = Vec::from_iter(
            overridden.map(|_| "the option 'value.format' has no effect beside 'format'".to_owned()),
        );
        for option in
            options.iter().filter(|option| option.key != "connector" && !DEPENDENT.contains(&&*option.key))
        {
            let reason = self.topic_option(option, options)?;
            warnings
                .extend(reason.map(|reason| format!("the option '{}' has no effect: {reason}", option.key)));
        }
        let is_read = |key: &&&str| {
            matches!(
                (&self.start, key.ends_with("millis")),
                (Start::Time(_), true) | (Start::Offsets(_), false)
            )
        };
        let unread = DEPENDENT[3..].iter().filter(|key| !is_read(key) && find(options, &[key]).is_some());
        warnings.extend(
            unread.map(|key| format!("the option '{key}' has no effect with this 'scan.startup.mode'")),
        );
        // The spelling of a primary key must never change, and it has always followed the last of these options.
        if let Some(last) = options
            .iter()
            .rfind(|option| option.key.ends_with(TIMESTAMP_FORMAT))
            .filter(|_| self.record_key.fields.is_empty())
        {
            self.record_key.encoding.configure("json", TIMESTAMP_FORMAT, last)?;
        }
        find(options, &["key.format", "key.fields", "key.fields-prefix", "value.fields-include"])
            .map_or(Ok(()), |option| self.check_key().map_err(|error| error.at(option.span)))?;
        self.value.check(&self.value_fields()).map(|()| warnings)
    }

    /// Returns why it has no effect, if so.
    fn topic_option(&mut self, option: &Setting, all: &[Setting]) -> Result<Option<&'static str>> {
        let Setting { key, value, .. } = option;
        let uses_group =
            || find(all, &["scan.startup.mode"]).is_some_and(|mode| mode.value == "group-offsets");
        match key.as_str() {
            "topic-pattern" => {
                let names = value.replace("\\.", "_");
                if !names.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-|".contains(&byte)) {
                    return Err(option.invalid("names separated by |, because new topics are not discovered"));
                }
                self.topic = value.replace('|', ";").replace('\\', "");
            }
            "topic" => self.topic.clone_from(value),
            "scan.startup.mode" => self.start = start(option, all)?,
            "scan.bounded.mode" => {
                self.is_bounded = option.choose(&[("unbounded", false), ("latest-offset", true)])?
            }
            "key.fields" => {
                self.record_key.fields = value.split(';').map(|name| name.trim().to_owned()).collect()
            }
            "key.fields-prefix" => self.record_key.prefix.clone_from(value),
            "value.fields-include" => {
                self.record_key.is_exclusive = option.choose(&[("ALL", false), ("EXCEPT_KEY", true)])?
            }
            "sink.partitioner" => {
                self.writes_one_partition =
                    option.choose(&[("default", false), ("round-robin", false), ("fixed", true)])?
            }
            "scan.watermark.emit.strategy" | "sink.delivery-guarantee"
                if ["on-event", "exactly-once"].contains(&&**value) => {}
            "properties.group.id" | "properties.auto.offset.reset" if uses_group() => {}
            "properties.auto.offset.reset" => {
                return Ok(Some("'scan.startup.mode' decides, and its default is earliest-offset"));
            }
            _ if key.starts_with("properties.") => {
                return Ok(Some("tables and schemas are those of this cluster, with the current user"));
            }
            _ if self.watermark_option(option)? => {}
            _ => {
                let ignored = WITHOUT_EFFECT
                    .iter()
                    .find(|(starts, _)| starts.iter().any(|start| key.starts_with(start)));
                return ignored.map_or_else(|| self.format_option(option), |(_, reason)| Ok(Some(*reason)));
            }
        }
        Ok(None)
    }

    /// False if it is another option.
    pub(crate) fn watermark_option(&mut self, option: &Setting) -> Result<bool> {
        match option.key.as_str() {
            "ottla.watermark.advance-when-idle" => {
                self.advances_when_idle = option.choose(&[("true", true), ("false", false)])?
            }
            "ottla.watermark.wait-for-backlog" => {
                self.waits_for_backlog = option.choose(&[("true", true), ("false", false)])?
            }
            "scan.watermark.idle-timeout" => self.idle_millis = Some(option.millis()?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn format_option(&mut self, option: &Setting) -> Result<Option<&'static str>> {
        let (encoding, rest) = match option.key.strip_prefix("key.") {
            Some(rest) => (&mut self.record_key.encoding, rest),
            None => (&mut self.value, option.key.strip_prefix("value.").unwrap_or(&option.key)),
        };
        let (format, name) = rest.split_once('.').unwrap_or_default();
        encoding.configure(format, name, option)
    }

    fn check_key(&self) -> Result<()> {
        let (names, own) = (|| self.fields().iter().map(|field| field.name().as_str()), &self.record_key);
        for name in self.key_names() {
            if names().all(|known| known != name) {
                return Err(Error::unknown("column", name, names()));
            } else if !name.starts_with(&own.prefix) {
                return Err(Error::new(format!("the key column `{name}` lacks the 'key.fields-prefix'")));
            }
        }
        let format = own.encoding.format;
        let problem = match () {
            () if matches!(format, Format::Changelog(_)) => {
                "a key cannot be a change event: use 'key.format' = 'json'"
            }
            () if self.connector == Connector::UpsertKafka && self.key_names() != self.key => {
                "the key of an upsert table is its PRIMARY KEY: remove 'key.fields'"
            }
            () if self.key_names().is_empty() && format != Format::Json => {
                "the record's key needs columns: add 'key.fields', or a PRIMARY KEY"
            }
            () => return own.encoding.check(&self.key_fields()),
        };
        Err(Error::new(problem))
    }
}

fn start(mode: &Setting, all: &[Setting]) -> Result<Start> {
    let needed = |key: &str| {
        find(all, &[key])
            .ok_or_else(|| Error::new(format!("'{}' needs the option '{key}'", mode.value)).at(mode.span))
    };
    let modes = ["earliest-offset", "latest-offset", "group-offsets", "timestamp", "specific-offsets"];
    Ok(match mode.choose(&modes.map(|name| (name, name)))? {
        "earliest-offset" => Start::Earliest,
        "latest-offset" => Start::Latest,
        "group-offsets" => {
            let resets = [("earliest", Some(false)), ("latest", Some(true)), ("none", None)];
            let reset = find(all, &["properties.auto.offset.reset"])
                .map_or(Ok(None), |reset| reset.choose(&resets))?;
            Start::Group { id: needed("properties.group.id")?.value.clone(), resets_to_end: reset }
        }
        "timestamp" => {
            let time = needed("scan.startup.timestamp-millis")?;
            Start::Time(
                time.value
                    .parse()
                    .ok()
                    .filter(|millis| *millis >= 0)
                    .ok_or_else(|| time.invalid("milliseconds since 1970"))?,
            )
        }
        _ => {
            let offsets = needed("scan.startup.specific-offsets")?;
            let parse = |part: &str| {
                let (partition, offset) = part.trim().strip_prefix("partition:")?.split_once(",offset:")?;
                partition
                    .parse()
                    .ok()
                    .zip(offset.parse().ok())
                    .filter(|(partition, offset)| *partition >= 0 && *offset >= 0)
            };
            let parsed: Option<_> = offsets.value.split_terminator(';').map(parse).collect();
            Start::Offsets(
                parsed.ok_or_else(|| offsets.invalid("'partition:0,offset:42;partition:1,offset:7'"))?,
            )
        }
    })
}
