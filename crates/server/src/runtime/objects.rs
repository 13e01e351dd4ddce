//! Sends the requests of tiered storage to the store, on a thread that the first tiered topic starts.

use broker::tier::Operation;
use broker::{Input, ObjectRequest, Owner};
use cluster::config::{
    INSTANCE_CREDENTIALS_KEY, Overrides, REMOTE_URL_KEY, RemoteConfig, STORE_CA_KEY, STORE_VARIABLES,
};
use std::sync::OnceLock;
use store::{Location, Settings, Store};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The threads for the files of a directory store.
const BLOCKING_THREADS_MAX: usize = 8;

/// What the requests need of their node.
pub(crate) trait Host: Clone + Send + 'static {
    /// Passes an answer to its owner.
    fn deliver(&self, owner: Owner, input: Input);
    /// Starts a thread, whose failure ends the node.
    fn start_thread(&self, work: impl FnOnce() + Send + 'static) -> std::io::Result<()>;
    /// Ends the node.
    fn fail(&self, reason: String);
}

/// The store of a node.
#[derive(Debug, Default)]
pub(crate) struct Objects {
    store: Option<Store>,
    /// The storage owner limits what is in it.
    queue: OnceLock<UnboundedSender<ObjectRequest>>,
}

impl Objects {
    /// Checks the settings, and sends no request: a node starts without its store.
    pub(crate) fn open(config: &RemoteConfig, fixed: &Overrides) -> Result<Self, String> {
        let Some(url) = &config.url else { return Ok(Self::default()) };
        let location = Location::with_directories(url)
            .map_err(|cause| format!("{REMOTE_URL_KEY}: {}", for_nodes(&cause)))?;
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let mut settings = Settings {
            variables: variables.collect(),
            allows_instance_credentials: config.allows_instance_credentials,
        };
        for (key, variable) in STORE_VARIABLES {
            let Some(value) = fixed.get(key).filter(|value| !value.trim().is_empty()) else { continue };
            if !location.is_s3() {
                return Err(format!(
                    "{key} is for s3:// stores, and {REMOTE_URL_KEY} is {location}: remove it"
                ));
            }
            // These would take precedence over the setting, or belong to other credentials.
            let overridden: &[&str] = match variable {
                "AWS_ENDPOINT_URL" => &["AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3"],
                "AWS_ACCESS_KEY_ID" => &["AWS_SESSION_TOKEN", "AWS_TOKEN"],
                _ => &[],
            };
            settings.variables.retain(|name, _| !overridden.contains(&name.as_str()));
            settings.variables.insert(variable.into(), value.clone());
        }
        if let Some(file) = fixed.get(STORE_CA_KEY) {
            settings.variables.insert(store::CA_FILE_VARIABLE.into(), file.clone());
        }
        let store = Store::new(location, &settings)
            .map_err(|error| format!("{REMOTE_URL_KEY}: {}", for_nodes(&error.to_string())))?;
        Ok(Self { store: Some(store), queue: OnceLock::new() })
    }

    pub(crate) fn send(&self, request: ObjectRequest, host: &impl Host) {
        let Some(store) = &self.store else {
            let (owner, mail) = request
                .finish(Err(format!("this broker has no store. Set {REMOTE_URL_KEY}, and restart it")));
            return host.deliver(owner, Input::Mail(mail));
        };
        let start_queue = || {
            let (queue, requests) = unbounded_channel();
            if let Err(error) = start(store.clone(), requests, host) {
                host.fail(error.to_string());
            }
            queue
        };
        // The thread ends with its queue, so a store that is only searched for unknown folders keeps none.
        let queue = match self.queue.get().is_none() && request.lists_tiers() {
            true => &start_queue(),
            false => self.queue.get_or_init(start_queue),
        };
        // The receiver is closed only when the process is ending already.
        let _ending = queue.send(request);
    }
}

fn start(
    store: Store,
    mut requests: UnboundedReceiver<ObjectRequest>,
    host: &impl Host,
) -> std::io::Result<()> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_name("ottla-store-io")
        .build()?;
    let own = host.clone();
    let serve = async move {
        let mut tasks = tokio::task::JoinSet::new();
        loop {
            tokio::select! {
                Some(request) = requests.recv() => drop(tasks.spawn(carry_out(store.clone(), request, own.clone()))),
                // Without its answer, a machine would wait for ever.
                Some(ended) = tasks.join_next() => ended.expect("a request to the store has panicked"),
                else => return,
            }
        }
    };
    host.start_thread(move || runtime.block_on(serve))
}

async fn carry_out(store: Store, request: ObjectRequest, host: impl Host) {
    let operation = request.operation();
    if let Operation::List(folder) | Operation::Folders(folder, _) = &operation
        && let Ok(folder) = store.folder(folder)
    {
        folder.sweep().await;
    }
    let (owner, mail) =
        request.finish(store.apply(operation).await.map_err(|error| for_nodes(&error.to_string())));
    host.deliver(owner, Input::Mail(mail));
}

/// Names the keys of a node in a remedy.
fn for_nodes(text: &str) -> String {
    let text = text.replace("add --instance-credentials", &format!("set {INSTANCE_CREDENTIALS_KEY}=true"));
    let text = text.replace(store::CA_FILE_VARIABLE, STORE_CA_KEY);
    STORE_VARIABLES
        .iter()
        .fold(text, |text, (key, variable)| text.replace(variable, &format!("{key} (or {variable})")))
}
