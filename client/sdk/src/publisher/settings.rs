//! A publisher's subscriptions to `SET CONFIG` changes.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;

use super::Publisher;
use crate::config::{
    ConfigOutcome, ConfigRequest, ConfigTransactions, ConfigUpdate, InMemory, ReportDetails, Reset, Subscription,
};

impl Publisher {
    /// Subscribes to `SET CONFIG` changes for this node until the returned subscription is dropped.
    ///
    /// `apply` is called for one key at a time, and its outcome appears in `config_change_nodes`. Changes made while
    /// the node was offline are delivered first. Publish the node's settings with
    /// [`config_table`](crate::config::config_table).
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config<F, Fut>(&self, apply: F) -> Subscription
    where
        F: Fn(ConfigRequest) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ConfigOutcome> + Send + 'static,
    {
        let apply = Arc::new(apply);
        self.on_config_changes(move |requests| {
            let apply = Arc::clone(&apply);
            async move {
                let mut outcomes = Vec::with_capacity(requests.len());
                for request in requests {
                    outcomes.push(apply(request).await);
                }
                outcomes
            }
        })
    }

    /// Like [`Publisher::on_config`], but passes all keys of a change to `apply` at once. `apply` must return one
    /// outcome per request, in order.
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config_changes<F, Fut>(&self, apply: F) -> Subscription
    where
        F: Fn(Vec<ConfigRequest>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<ConfigOutcome>> + Send + 'static,
    {
        self.on_config_updates(without_details(apply))
    }

    /// Like [`Publisher::on_config_changes`], for a node that publishes values in its own spelling or persists them as
    /// overrides. See [`ReportDetails`].
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config_updates<F, Fut>(&self, apply: F) -> Subscription
    where
        F: Fn(Vec<ConfigUpdate>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<(ConfigOutcome, ReportDetails)>> + Send + 'static,
    {
        Subscription::start(self.endpoints.clone(), self.node.key.clone(), self.timeout, &self.backoff, apply, None)
    }

    /// Like [`Publisher::on_config_updates`], for a node that reverts a rollout's values if it loses contact with the
    /// cluster before their stage has passed. Contact is any acknowledged push of this publisher.
    ///
    /// Subscribe at startup, so that an earlier process's changes expire even while the cluster is unreachable. Values
    /// arrive after the first acknowledged push.
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config_transactions<H: ConfigTransactions>(&self, handler: H) -> Subscription {
        let (endpoints, node) = (self.endpoints.clone(), self.node.key.clone());
        let pushes = (self.contact.subscribe(), self.session.clone());
        Subscription::start_transactions(endpoints, node, self.timeout, &self.backoff, handler, pushes)
    }

    /// Like [`Publisher::on_config_changes`], for settings that start at their defaults whenever the program starts.
    ///
    /// `apply` also receives the values that an earlier process has applied and, once the node has published its
    /// settings, those that it inherits from its type. It may receive a value again. `reset` receives the keys that no
    /// longer have a desired value, and must return them to their defaults. The two are never called concurrently.
    ///
    /// `changed` has the keys that an earlier subscription has left without their default. A value that fails is
    /// delivered again only to a new stream or subscription.
    ///
    /// Subscribe after the lease's first push of `config`, on which inheritance depends, and drop the subscription when
    /// the lease is lost. Inheritance requires feature level 4, and a replica before version 0.4.0 delivers only
    /// pending values.
    ///
    /// Give the node the label `unum.settings_in_memory`, or `RESET CONFIG` warns that it keeps its value.
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config_in_memory<F, Fut, R, ResetFut>(&self, changed: Vec<String>, apply: F, reset: R) -> Subscription
    where
        F: Fn(Vec<ConfigRequest>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<ConfigOutcome>> + Send + 'static,
        R: Fn(Vec<String>) -> ResetFut + Send + Sync + 'static,
        ResetFut: Future<Output = ()> + Send + 'static,
    {
        let reset: Reset = Arc::new(move |keys| Box::pin(reset(keys)));
        let in_memory = InMemory { reset, changed: changed.into_iter().collect(), revision: self.session.revision() };
        Subscription::start(
            self.endpoints.clone(),
            self.node.key.clone(),
            self.timeout,
            &self.backoff,
            without_details(apply),
            Some(in_memory),
        )
    }
}

/// Adapts a handler that neither removes overrides nor reports details.
fn without_details<F, Fut>(
    apply: F,
) -> impl Fn(Vec<ConfigUpdate>) -> BoxFuture<'static, Vec<(ConfigOutcome, ReportDetails)>> + Send + Sync + 'static
where
    F: Fn(Vec<ConfigRequest>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Vec<ConfigOutcome>> + Send + 'static,
{
    move |updates: Vec<ConfigUpdate>| {
        let outcomes = apply(updates.into_iter().map(|update| update.request).collect());
        async move { outcomes.await.into_iter().map(|outcome| (outcome, ReportDetails::default())).collect::<Vec<_>>() }
            .boxed()
    }
}
