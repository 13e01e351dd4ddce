//! `ottla topic restore`

use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{Json, Output, list, note, say, show, table, time};
use admin::undelete::{Deleted, Plan, Survey};
use base::Span;
use clap::Args;
use client::{Admin, OffsetSpec, Transport as _};
use cluster::dead_letters;

/// Brokers take a moment to learn of a deletion.
const SURVEYS: u32 = 10;
const PAUSE: Span = Span::from_millis(200);

/// `ottla topic restore`
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The deleted topic, which comes back with its dead letters. Without it, the topics that can be restored are listed.
    name: Option<String>,
    /// Its id, if several topics of that name were deleted.
    #[arg(long, requires = "name", allow_hyphen_values = true)]
    id: Option<String>,
    /// Give it another name, for instance because a client has created the topic again.
    #[arg(long = "as", value_name = "NAME", requires = "name")]
    new_name: Option<String>,
    /// Accept partitions that lack records, or are empty, because no running broker has all of them.
    #[arg(long, requires = "name")]
    partial: bool,
    /// Print what would be restored, and change nothing.
    #[arg(long, requires = "name")]
    dry_run: bool,
    #[arg(long, value_enum, default_value_t, conflicts_with = "name")]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

impl Restore {
    pub(super) async fn run(self) -> Done {
        let admin = self.connect.admin()?;
        let Some(name) = &self.name else {
            let survey = Survey::take(&admin, None).await?;
            survey.silent.iter().for_each(|broker| {
                note(&format!("warning: broker {broker} was not asked, or does not respond"))
            });
            return show(
                self.output,
                || listing(&survey.topics),
                || survey.topics.iter().map(json).collect(),
            );
        };
        let new_name = self.new_name.as_ref().unwrap_or(name);
        // The deletion has taken the dead letters too.
        let (letters, new_letters) = (dead_letters::topic_of(name), dead_letters::topic_of(new_name));
        let is_deleted = async |topic| Done::Ok(!Survey::take(&admin, Some(topic)).await?.topics.is_empty());
        let lacks_only_letters = admin.describe_topics(&[new_name]).await.is_ok()
            && !is_deleted(name).await?
            && is_deleted(&letters).await?;
        if !lacks_only_letters {
            self.restore(&admin, name, new_name).await?;
        }
        let Survey { topics: deleted, silent, .. } = Survey::take(&admin, Some(&letters)).await?;
        match (deleted.len(), &self.id) {
            (0, _) if !silent.is_empty() => {
                note(&format!(
                    "warning: the brokers {} were not asked for dead letters. If they have the only replicas of {letters}, start them, and run the command again",
                    list(&silent)
                ));
                Ok(())
            }
            (0, _) => Ok(()),
            (1, None) => self.restore(&admin, &letters, &new_letters).await,
            _ => Err(Failure::failed(format!(
                "the dead letters may be those of another topic {name}, and are not restored. If they belong to this one, run \
                 `ottla topic restore {letters} --as {new_letters} --id ID`\n{}",
                listing(&deleted)
            ))),
        }
    }

    async fn restore(&self, admin: &Admin, name: &str, new_name: &str) -> Done {
        let plan = self.plan(admin, name, new_name).await?;
        plan.apply(admin, new_name, self.dry_run).await.map_err(|error| {
            if error.code() == client::ErrorCode::TopicAlreadyExists {
                return Failure::failed(format!("{error} Use --as NAME, or delete that topic first"));
            }
            error.into()
        })?;
        let row = |(index, part): (usize, &admin::undelete::Part)| {
            let (broker, end) =
                part.source.map_or(("none".to_owned(), 0), |(broker, end)| (broker.to_string(), end));
            vec![
                index.to_string(),
                broker,
                end.to_string(),
                if part.is_complete { "all" } else { "incomplete" }.to_owned(),
            ]
        };
        say(&table(
            &["partition", "from broker", "log end offset", "records"],
            plan.parts.iter().enumerate().map(row),
        ))?;
        if self.dry_run {
            return say("nothing was changed");
        }
        self.await_records(admin, new_name, &plan).await?;
        say(&format!(
            "restored {new_name}; check its groups with `ottla group describe`, and resume the jobs that read it"
        ))?;
        let stable = admin.last_stable_offsets(new_name).await?;
        let is_open = |(part, stable): &(&admin::undelete::Part, &client::OffsetAt)| {
            part.source.zip(stable.offset).is_some_and(|((_, end), stable)| stable.0 < end)
        };
        let open = plan.parts.iter().zip(&stable).filter(is_open).count();
        if open > 0 {
            note(&format!(
                "warning: in {open} partitions, transactions that were open at the deletion hold back consumers. \
                 `ottla txn list --hanging` shows those that have ended since. For each that its producer has committed, run \
                 `ottla txn commit --hanging {new_name} --producer ID`, and then `ottla txn abort --hanging {new_name}` for the rest"
            ));
        }
        Ok(())
    }

    async fn plan(&self, admin: &Admin, name: &str, target: &str) -> Done<Plan> {
        let mut attempts = 1..SURVEYS;
        loop {
            let survey = Survey::take(admin, Some(name)).await?;
            if survey.topics.is_empty()
                && attempts.is_empty()
                && admin.describe_topics(&[target]).await.is_ok()
            {
                return Err(Failure::not_found(format!(
                    "{target} exists, and no broker has files of a deleted topic {name}.{} If an earlier run has restored it, nothing is left to do",
                    unasked(&survey)
                )));
            }
            let plan = self.choose(&survey, name).map(|topic| Plan::new(topic, &survey));
            if plan.as_ref().is_ok_and(|plan| plan.incomplete().is_empty()) || attempts.next().is_none() {
                return plan.and_then(|plan| self.accept(plan, &survey));
            }
            admin.transport().sleep(PAUSE).await;
        }
    }

    fn choose<'s>(&self, survey: &'s Survey, name: &str) -> Done<&'s Deleted> {
        let mut topics = survey
            .topics
            .iter()
            .filter(|topic| self.id.as_ref().is_none_or(|id| *id == topic.id().to_string()));
        match (topics.next(), topics.next()) {
            (Some(topic), None) => Ok(topic),
            (Some(_), Some(_)) => Err(Failure::usage(format!(
                "several topics of that name were deleted: choose one with --id\n{}",
                listing(&survey.topics)
            ))),
            (None, _) => Err(Failure::not_found(format!(
                "no broker has files of such a deleted topic {name}.{} They stay for file.delete.delay.ms; after that, use `ottla backup restore`",
                unasked(survey)
            ))),
        }
    }

    fn accept(&self, plan: Plan, survey: &Survey) -> Done<Plan> {
        let incomplete = plan.incomplete();
        if incomplete.is_empty() || self.partial {
            return Ok(plan);
        }
        Err(Failure::failed(format!(
            "no running broker is known to have all records of the partitions {}.{} Add --partial to restore what is left",
            list(&incomplete),
            unasked(survey)
        )))
    }

    /// The records can be read once enough replicas are in sync.
    async fn await_records(&self, admin: &Admin, name: &str, plan: &Plan) -> Done {
        let wait = async {
            loop {
                let ends = admin.list_offsets(name, None, OffsetSpec::Latest).await.unwrap_or_default();
                let has_all = |at: &&client::OffsetAt| {
                    let part = usize::try_from(at.partition).ok().and_then(|index| plan.parts.get(index));
                    part.is_some_and(|part| {
                        part.source.is_none_or(|(_, end)| at.offset.is_some_and(|offset| offset.0 >= end))
                    })
                };
                if ends.iter().filter(has_all).count() == plan.parts.len() {
                    return;
                }
                admin.transport().sleep(PAUSE).await;
            }
        };
        tokio::time::timeout(self.connect.patience(), wait).await.map_err(|_| {
            Failure::unhealthy(format!(
                "{name} exists again, but not all of its records can be read yet: see `ottla doctor`. If too few brokers are left for its min.insync.replicas, \
                 lower that with `ottla topic alter {name} --config min.insync.replicas=1`"
            ))
        })
    }
}

fn unasked(survey: &Survey) -> String {
    match survey.silent.is_empty() {
        true => String::new(),
        false => format!(" Start the brokers {}, which may have them.", list(&survey.silent)),
    }
}

fn listing(topics: &[Deleted]) -> String {
    let row = |topic: &Deleted| {
        let (deleted, expires) = topic.times();
        vec![
            topic.name().to_owned(),
            topic.id().to_string(),
            topic.partitions().to_string(),
            time(deleted),
            time(expires),
        ]
    };
    table(&["topic", "id", "partitions", "deleted", "restorable until"], topics.iter().map(row))
}

fn json(topic: &Deleted) -> Json {
    let (deleted, expires) = topic.times();
    Json::Object(vec![
        ("name", topic.name().into()),
        ("id", topic.id().to_string().into()),
        ("partitions", topic.partitions().into()),
        ("deleted_ms", deleted.into()),
        ("expires_ms", expires.into()),
    ])
}
