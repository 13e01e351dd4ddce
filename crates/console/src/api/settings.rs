//! Changes of settings, by `IncrementalAlterConfigs`.

use crate::http::problem::Problem;
use crate::node::Cluster;
use crate::session::Session;
use broker::Target;
use cluster::config::ResourceKind;
use wire::config_operation::{DELETE, SET};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

/// What has settings: its kind and its name.
type Resource<'a> = (ResourceKind, &'a str);
/// A key with its new value. `None` removes the own value of the resource.
type Change<'a> = (&'a str, Option<&'a str>);

impl<C: Cluster> Session<C> {
    /// Changes settings of a resource.
    pub(crate) async fn set(&self, resource: Resource<'_>, changes: &[Change<'_>]) -> Result<(), Problem> {
        self.alter(&[resource], changes, false).await
    }

    /// Checks whether settings could be changed so, and changes nothing.
    pub(crate) async fn try_to_set(
        &self,
        resource: Resource<'_>,
        changes: &[Change<'_>],
    ) -> Result<(), Problem> {
        self.alter(&[resource], changes, true).await
    }

    async fn alter(
        &self,
        resources: &[Resource<'_>],
        changes: &[Change<'_>],
        validate_only: bool,
    ) -> Result<(), Problem> {
        let config = |(key, value): &Change<'_>| AlterableConfig {
            name: (*key).into(),
            config_operation: if value.is_some() { SET } else { DELETE },
            value: value.map(Into::into),
            ..Default::default()
        };
        let resource = |(kind, name): &Resource<'_>| AlterConfigsResource {
            resource_type: *kind as i8,
            resource_name: (*name).into(),
            configs: changes.iter().map(config).collect(),
            ..Default::default()
        };
        let resources = resources.iter().map(resource).collect();
        let request = IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
        let response = self.change(Target::Own, request).await?;
        for result in &response.responses {
            Problem::check(result.error_code, result.error_message.as_deref())?;
        }
        Ok(())
    }
}
