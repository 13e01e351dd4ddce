//! The console without a type parameter, so that its code is compiled in this crate.
//!
//! Generic code, and the body of an `async fn`, are compiled in the crate that uses them. For the console that would be the server,
//! which is optimised for speed and would take twice as long to build.

use crate::tasks::Boxed;
use crate::{Access, Cluster, Console, IngestRequest, Method, Origin, Request, Response};
use admin::Gateway;
use base::{BrokerId, Now, Span};
use broker::Caller;
use cluster::Image;
use cluster::acl::{Operation, ResourceType};
use cluster::config::TopicConfig;
use cluster::health::NodeFinding;
use std::sync::Arc;

/// A [`Console`] that sends its requests through the gateway of a node.
pub struct NodeConsole(Console<AnyCluster>);

#[derive(Clone)]
struct AnyCluster(Arc<dyn DynCluster>);

/// [`Cluster`] as a trait object.
trait DynCluster: Send + Sync {
    fn gateway(&self, caller: &Arc<Caller>) -> Gateway;
    fn registry<'a>(&'a self, caller: &'a Arc<Caller>, path: String) -> Boxed<'a, Result<String, String>>;
    fn look_at_other(&self, servers: String, config: String) -> Boxed<'_, Result<(String, usize), String>>;
    fn findings(&self) -> Vec<NodeFinding>;
    fn image(&self) -> Arc<Image>;
    fn cluster_id(&self) -> String;
    fn topic_config(&self, image: &Image, topic: &str) -> TopicConfig;
    fn allows(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: ResourceType,
        names: &[&str],
    ) -> Vec<bool>;
    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str);
    fn node(&self) -> BrokerId;
    fn now(&self) -> Now;
    fn spawn(&self, work: Boxed<'static, ()>);
    fn sleep(&self, span: Span) -> Boxed<'_, ()>;
}

/// Gives a [`Cluster`] the trait [`DynCluster`].
struct Erased<C>(C);

impl NodeConsole {
    /// As [`Console::new`].
    #[must_use]
    pub fn new(cluster: impl Cluster<Gateway = Gateway>, access: Access) -> Self {
        Self(Console::new(AnyCluster(Arc::new(Erased(cluster))), access))
    }

    /// As [`Console::admit`].
    ///
    /// # Errors
    /// The response, if a page of another site may have sent the request.
    pub fn admit(&self, from: Origin<'_>, method: Method) -> Result<(), Response> {
        self.0.admit(from, method)
    }

    /// As [`Console::check_user`].
    ///
    /// # Errors
    /// The response, if the user may not send the request.
    pub fn check_user(&self, caller: &Caller, method: Method) -> Result<(), Response> {
        self.0.check_user(caller, method)
    }

    /// As [`Console::answer`].
    #[inline(never)]
    pub fn answer<'a>(&'a self, caller: Arc<Caller>, request: Request<'a>) -> Boxed<'a, Response> {
        Box::pin(self.0.answer(caller, request))
    }

    /// As [`Console::ingest`].
    #[inline(never)]
    pub fn ingest<'a>(&'a self, caller: Arc<Caller>, request: IngestRequest<'a>) -> Boxed<'a, Response> {
        Box::pin(self.0.ingest(caller, request))
    }

    /// As [`Console::watch`].
    #[inline(never)]
    pub fn watch(&self) -> Boxed<'_, ()> {
        Box::pin(self.0.watch())
    }
}

/// The methods that both traits have in common, for a type that wraps the other one.
macro_rules! forward {
    () => {
        fn gateway(&self, caller: &Arc<Caller>) -> Gateway {
            self.0.gateway(caller)
        }

        fn findings(&self) -> Vec<NodeFinding> {
            self.0.findings()
        }

        fn image(&self) -> Arc<Image> {
            self.0.image()
        }

        fn cluster_id(&self) -> String {
            self.0.cluster_id()
        }

        fn topic_config(&self, image: &Image, topic: &str) -> TopicConfig {
            self.0.topic_config(image, topic)
        }

        fn allows(
            &self,
            caller: &Caller,
            operation: Operation,
            resource: ResourceType,
            names: &[&str],
        ) -> Vec<bool> {
            self.0.allows(caller, operation, resource, names)
        }

        fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str) {
            self.0.refused(caller, operation, resource, name);
        }

        fn node(&self) -> BrokerId {
            self.0.node()
        }

        fn now(&self) -> Now {
            self.0.now()
        }
    };
}

impl<C: Cluster<Gateway = Gateway>> DynCluster for Erased<C> {
    forward!();

    fn registry<'a>(&'a self, caller: &'a Arc<Caller>, path: String) -> Boxed<'a, Result<String, String>> {
        Box::pin(self.0.registry(caller, path))
    }

    fn look_at_other(&self, servers: String, config: String) -> Boxed<'_, Result<(String, usize), String>> {
        Box::pin(self.0.look_at_other(servers, config))
    }

    fn spawn(&self, work: Boxed<'static, ()>) {
        self.0.spawn(work);
    }

    fn sleep(&self, span: Span) -> Boxed<'_, ()> {
        Box::pin(self.0.sleep(span))
    }
}

impl Cluster for AnyCluster {
    type Gateway = Gateway;

    forward!();

    async fn registry(&self, caller: &Arc<Caller>, path: String) -> Result<String, String> {
        self.0.registry(caller, path).await
    }

    async fn look_at_other(&self, servers: String, config: String) -> Result<(String, usize), String> {
        self.0.look_at_other(servers, config).await
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn(Box::pin(work));
    }

    async fn sleep(&self, span: Span) {
        self.0.sleep(span).await;
    }
}
