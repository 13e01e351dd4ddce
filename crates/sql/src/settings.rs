//! `SET` and `RESET`.

use crate::parser::Setting;
use crate::{Error, Result};
use dataflow::Zone;
use datafusion_sql::sqlparser::tokenizer::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const ZONE: &str = "table.local-time-zone";
pub(crate) const JOB_NAME: &str = "pipeline.name";
const IDLE_TIMEOUT: &str = "table.exec.source.idle-timeout";
const OLD_ROWS: &str = "ottla.old-rows";
const DELAY: &str = "ottla.watermark.delay";

/// The beginnings of the keys that may change a result, separated by spaces. Flink ignores keys that it does not know.
const SIGNIFICANT: &str =
    "ottla. execution. pipeline. table.exec. table.local table.column table.builtin table.legacy";
/// Those of them that cannot.
const WITHOUT_EFFECT: &str = "execution.checkpointing. execution.buffer-timeout execution.result-mode execution.target \
    execution.attached table.exec.mini-batch. table.exec.resource. table.exec.async table.exec.uid. table.exec.rank. \
    table.exec.sink.upsert-materialize table.exec.sink.keyed-shuffle table.exec.source.cdc-events-duplicate \
    table.exec.deduplicate. pipeline.operator-chaining pipeline.max-parallelism pipeline.auto-watermark-interval \
    pipeline.object-reuse pipeline.jars pipeline.classpaths";

/// Keys that can change a result, with the only value that is supported.
const FIXED: [(&str, &str); 6] = [
    ("execution.type", "streaming"),
    ("pipeline.time-characteristic", "EventTime"),
    ("table.sql-dialect", "default"),
    ("table.exec.legacy-cast-behaviour", "disabled"),
    ("table.exec.sink.type-length-enforcer", "ignore"),
    ("table.exec.emit.early-fire.enabled", "false"),
];

/// `ottla.on-error`: what happens to a record that cannot be decoded, fails in an expression, or is late.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnError {
    /// A job writes it to its dead-letter topic. A query fails, unless the record is only late.
    #[default]
    DeadLetter,
    /// It is counted and left out.
    Skip,
    /// The job or the query fails.
    Fail,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    pub(crate) on_error: OnError,
    pub(crate) job_name: Option<String>,
    pub(crate) ttl_millis: Option<i64>,
    pub(crate) zone: Zone,
    pub(crate) idle_millis: Option<i64>,
    /// How far the watermark of `$rowtime` is behind.
    pub(crate) delay_millis: Option<i64>,
    /// `ottla.old-rows` is `keep`.
    pub(crate) keeps_old_rows: bool,
    /// `table.dml-sync`.
    pub(crate) waits: bool,
    /// `execution.runtime-mode`. Only queries that end have the results of a batch.
    pub(crate) is_batch: bool,
}

impl Settings {
    /// Returns a warning if the key has no effect.
    pub(crate) fn set(&mut self, setting: &Setting, is_reset: bool) -> Result<Option<String>> {
        let (key, given) = (setting.key.as_str(), (!is_reset).then_some(setting));
        let is_among = |starts: &str| starts.split(' ').any(|start| key.starts_with(start));
        let millis = || given.map(Setting::millis).transpose();
        match (key, FIXED.iter().find(|(fixed, _)| *fixed == key)) {
            ("ottla.on-error", _) => {
                let modes =
                    [("dead-letter", OnError::DeadLetter), ("skip", OnError::Skip), ("fail", OnError::Fail)];
                self.on_error = given.map_or(Ok(OnError::DeadLetter), |given| given.choose(&modes))?;
            }
            (OLD_ROWS, _) => {
                self.keeps_old_rows =
                    given.map_or(Ok(false), |given| given.choose(&[("replace", false), ("keep", true)]))?
            }
            (JOB_NAME, _) => self.job_name = given.map(|given| given.value.clone()),
            ("table.exec.state.ttl", _) => self.ttl_millis = millis()?.filter(|ttl| *ttl > 0),
            ("table.dml-sync", _) => {
                self.waits =
                    given.map_or(Ok(false), |given| given.choose(&[("true", true), ("false", false)]))?
            }
            ("execution.runtime-mode", _) => {
                self.is_batch =
                    given.map_or(Ok(false), |given| given.choose(&[("streaming", false), ("batch", true)]))?
            }
            (IDLE_TIMEOUT, _) => self.idle_millis = millis()?,
            (DELAY, _) => self.delay_millis = millis()?,
            (ZONE, _) => {
                let zone = given
                    .filter(|given| given.value != "default")
                    .map_or(Some(Zone::UTC), |given| Zone::parse(&given.value));
                self.zone = zone
                    .ok_or_else(|| setting.invalid("a zone such as 'UTC', 'Asia/Shanghai' or 'GMT+08:00'"))?;
            }
            (_, Some((_, only))) => given.map_or(Ok(()), |given| given.choose(&[(only, ())]))?,
            _ if is_among(WITHOUT_EFFECT) || !is_among(SIGNIFICANT) => {
                return Ok(given.map(|_| format!("the setting '{key}' has no effect in Ottla")));
            }
            _ => {
                let known = [
                    "ottla.on-error",
                    OLD_ROWS,
                    "pipeline.name",
                    "table.exec.state.ttl",
                    "table.dml-sync",
                    ZONE,
                    IDLE_TIMEOUT,
                    DELAY,
                ];
                return Err(Error::new(format!(
                    "the setting '{key}' is not supported: expected '{}'",
                    known.join("', '")
                ))
                .at(setting.span));
            }
        }
        Ok(None)
    }

    /// Those that planning needs, as a definition stores them.
    pub(crate) fn stored(&self) -> BTreeMap<String, String> {
        let [idle, delay] =
            [self.idle_millis, self.delay_millis].map(|millis| Some(format!("{} ms", millis?)));
        let all = [
            (ZONE, (self.zone != Zone::UTC).then(|| self.zone.to_string())),
            (IDLE_TIMEOUT, idle),
            (DELAY, delay),
        ];
        all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
    }

    pub(crate) fn restored(stored: &BTreeMap<String, String>) -> Result<Self> {
        let mut settings = Self::default();
        for (key, value) in stored.clone() {
            settings.set(&Setting { key, value, span: Span::empty() }, false)?;
        }
        Ok(settings)
    }

    /// The watermark of a table that declares none.
    pub(crate) fn default_watermark(&self) -> String {
        let millis = self.rowtime_delay_millis();
        format!("`$rowtime` - INTERVAL '{}.{:03}' SECOND(9)", millis / 1_000, millis % 1_000)
    }

    pub(crate) fn rowtime_delay_millis(&self) -> i64 {
        self.delay_millis.unwrap_or(5_000)
    }
}
