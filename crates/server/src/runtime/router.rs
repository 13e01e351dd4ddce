//! Connects the threads: the mailboxes of owners, the job threads, the links, and the end of the process.

use super::disk_tasks::{self, Jobs, Queues};
use super::objects::{Host, Objects};
use crate::net::admission::Admitted;
use crate::process::lifecycle::End;
use crate::process::logging;
use broker::loggers::NODE;
use broker::{Addressed, Dial, Effects, Input, Job, LinkId, Mail, Owner};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// What a reactor's mailbox takes.
#[derive(Debug)]
pub(crate) enum ToReactor {
    /// For the reactor itself.
    Input(Input),
    /// A connection that was accepted for it.
    Connection(Accepted),
    /// Drop this, which shows that the reactor runs.
    Ping(tokio::sync::mpsc::Sender<()>),
    /// Accept no more requests, answer the last ones, and report the end.
    Drain(tokio::sync::mpsc::Sender<()>),
}

/// A connection that was accepted.
#[derive(Debug)]
pub(crate) struct Accepted {
    pub(crate) stream: std::net::TcpStream,
    pub(crate) peer: std::net::SocketAddr,
    /// The listener that accepted it.
    pub(crate) listener: Arc<str>,
    pub(crate) admitted: Admitted,
    /// If the listener encrypts.
    pub(crate) tls: Option<Arc<rustls::ServerConfig>>,
    /// Whether it may do without.
    pub(crate) is_tls_optional: bool,
}

/// The effects of one owner on its links.
#[derive(Debug)]
pub(crate) struct ToLinks {
    pub(super) owner: Owner,
    pub(super) dials: Vec<Dial>,
    pub(super) sends: Vec<(LinkId, Bytes)>,
    pub(super) close_links: Vec<LinkId>,
}

impl ToLinks {
    /// Takes it out of the owner's effects; `None` if nothing is wanted.
    pub(crate) fn take(owner: Owner, fx: &mut Effects) -> Option<Self> {
        if fx.dials.is_empty() && fx.sends.is_empty() && fx.close_links.is_empty() {
            return None;
        }
        Some(Self {
            owner,
            dials: std::mem::take(&mut fx.dials),
            sends: std::mem::take(&mut fx.sends),
            close_links: std::mem::take(&mut fx.close_links),
        })
    }
}

/// Where an owner finds what happens to it.
#[derive(Clone, Debug)]
pub(crate) enum Mailbox {
    /// A thread takes one input at a time.
    Thread(Sender<Input>),
    /// A shell of connections takes them with everything else.
    Shell(UnboundedSender<ToReactor>),
}

impl Mailbox {
    /// False if the receiver has ended.
    fn put(&self, input: Input) -> bool {
        match self {
            Self::Thread(thread) => thread.send(input).is_ok(),
            Self::Shell(shell) => shell.send(ToReactor::Input(input)).is_ok(),
        }
    }
}

/// The mailboxes of all owners. They are bounded by the requests in flight, the partitions, and the jobs.
#[derive(Clone, Debug)]
pub(crate) struct Owners {
    pub(crate) reactors: Vec<UnboundedSender<ToReactor>>,
    pub(crate) others: Arc<BTreeMap<Owner, Mailbox>>,
}

impl Owners {
    /// Delivers an input. If the receiver has ended, the process is ending.
    pub(crate) fn deliver(&self, owner: Owner, input: Input) {
        let taken = if let Owner::Reactor(id) = owner {
            self.reactors
                .get(usize::from(id))
                .is_some_and(|reactor| reactor.send(ToReactor::Input(input)).is_ok())
        } else {
            self.others.get(&owner).is_some_and(|mailbox| mailbox.put(input))
        };
        if !taken {
            tracing::debug!(target: NODE, ?owner, "mail for an owner that has ended");
        }
    }
}

/// Sends everything to where it belongs.
#[derive(Clone, Debug)]
pub(crate) struct Router {
    pub(crate) owners: Owners,
    pub(crate) jobs: Jobs,
    pub(crate) links: UnboundedSender<ToLinks>,
    pub(crate) objects: Arc<Objects>,
    pub(crate) end: UnboundedSender<End>,
}

impl Host for (Owners, UnboundedSender<End>) {
    fn deliver(&self, owner: Owner, input: Input) {
        self.0.deliver(owner, input);
    }

    fn start_thread(&self, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
        crate::process::thread::start("store", self.1.clone(), work).map(drop)
    }

    fn fail(&self, reason: String) {
        let _ending = self.1.send(End::Fatal(reason));
    }
}

impl Router {
    pub(crate) fn mail(&self, owner: Owner, mail: Mail) {
        self.owners.deliver(owner, Input::Mail(mail));
    }

    pub(crate) fn send(&self, mail: impl Addressed) {
        let (owner, mail) = mail.addressed();
        self.mail(owner, mail);
    }

    pub(crate) fn job(&self, owner: Owner, job: Job) {
        if !self.jobs.start(owner, job) {
            self.fatal("the job threads have ended".into());
        }
    }

    /// Carries out the mail, the jobs and the log lines of an owner.
    pub(crate) fn pass_on(&self, owner: Owner, effects: Effects) {
        effects.mail.into_iter().for_each(|(recipient, mail)| self.mail(recipient, mail));
        effects.jobs.into_iter().for_each(|job| self.job(owner, job));
        effects
            .objects
            .into_iter()
            .for_each(|request| self.objects.send(request, &(self.owners.clone(), self.end.clone())));
        logging::owners::log(owner, &effects.log);
        effects.fatal.into_iter().for_each(|reason| self.fatal(reason));
    }

    /// Takes what is for the links out of an owner's effects.
    pub(crate) fn links(&self, owner: Owner, effects: &mut Effects) {
        if let Some(wanted) = ToLinks::take(owner, effects)
            && self.links.send(wanted).is_err()
        {
            self.fatal("the thread of the links has ended".into());
        }
    }

    /// Ends the process.
    pub(crate) fn fatal(&self, reason: String) {
        // The receiver is closed only when the process is ending already.
        let _ending = self.end.send(End::Fatal(reason));
    }
}

/// The receiving ends that the threads of a node take.
pub(crate) struct Mailboxes {
    pub(crate) owners: BTreeMap<Owner, Receiver<Input>>,
    pub(crate) jobs: Queues,
    pub(crate) links: UnboundedReceiver<ToLinks>,
}

/// A node's router and its mailboxes.
pub(crate) fn new(
    reactors: Vec<UnboundedSender<ToReactor>>,
    end: UnboundedSender<End>,
) -> (Router, Mailboxes) {
    let channels = Owner::others().map(|owner| (owner, channel()));
    let (others, inboxes) =
        channels.map(|(owner, (sender, inbox))| ((owner, Mailbox::Thread(sender)), (owner, inbox))).unzip();
    let (jobs, jobs_box) = disk_tasks::queues();
    let (links, links_box) = unbounded_channel();
    let owners = Owners { reactors, others: Arc::new(others) };
    let mailboxes = Mailboxes { owners: inboxes, jobs: jobs_box, links: links_box };
    (Router { owners, jobs, links, objects: Arc::default(), end }, mailboxes)
}
