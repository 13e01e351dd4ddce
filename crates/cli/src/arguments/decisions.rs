//! The options by which an operator decides transactions whose markers a repair or an import lacks.

use crate::failure::{Done, Failure};
use clap::Args;
use salvage::{Decision, Verdict};

#[derive(Debug, Args)]
pub(crate) struct Decisions {
    /// Commit the transaction that begins at this offset, or all, if the outcome is lost. May be repeated.
    #[arg(long, value_name = "TOPIC-N@OFFSET|all", value_parser = |text: &str| decision(text, Verdict::Commit))]
    commit: Vec<Decision>,
    /// Abort it instead. May be repeated.
    #[arg(long, value_name = "TOPIC-N@OFFSET|all", value_parser = |text: &str| decision(text, Verdict::Abort))]
    abort: Vec<Decision>,
    /// Leave a transaction that may have ended in a gap, or all of those, to the producer's next marker. May be repeated.
    #[arg(long = "continue", value_name = "TOPIC-N@OFFSET|all", value_parser = |text: &str| decision(text, Verdict::Continue))]
    continued: Vec<Decision>,
}

fn decision(text: &str, verdict: Verdict) -> Result<Decision, &'static str> {
    let is_transaction = text.rsplit_once('@').is_some_and(|(_, offset)| offset.parse::<u64>().is_ok());
    let decision = Decision { transaction: is_transaction.then(|| text.to_owned()), verdict };
    (is_transaction || text == "all")
        .then_some(decision)
        .ok_or("expected `all`, or a transaction as this command names it, such as orders-0@42")
}

impl Decisions {
    /// Fails if they contradict each other.
    pub(crate) fn checked(&self) -> Done<Vec<Decision>> {
        let decisions = [&self.commit[..], &self.abort, &self.continued].concat();
        for one in &decisions {
            if let Some(other) = decisions.iter().find(|other| one.contradicts(other)) {
                return Err(Failure::usage(format!("{one} contradicts {other}")));
            }
        }
        Ok(decisions)
    }
}
