//! A publisher's subscriptions to `SET CONFIG` changes.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use unum_proto::wire;

use super::Publisher;
use crate::attempt::Time;
use crate::config::{
    ConfigOutcome, ConfigRequest, ConfigTransactions, ConfigUpdate, InMemory, InitialSettings, ReportDetails, Reset,
    Subscription, WholeMessages, opened,
};
use crate::retry::Repeat;
use crate::transport::{self, Endpoint};
use crate::{Error, retry};

const MISSING_SECRET: &str = "the secret of the node's type was not encrypted for this node's key; run SET CONFIG again, and give the \
     type's processes the same secrets.key";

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
        self.on_config_updates(without_details(move |requests| {
            let apply = Arc::clone(&apply);
            async move {
                let mut outcomes = Vec::with_capacity(requests.len());
                for request in requests {
                    outcomes.push(apply(request).await);
                }
                outcomes
            }
        }))
    }

    /// Like [`Publisher::on_config`], but passes all keys of a change to `apply` at once. `apply` must return one outcome
    /// per update, in order. With [`ReportDetails`], a node can report its own spelling of a value, or an override.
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
        let pushes = (self.contact.subscribe(), self.session.clone(), self.confirm_within.clone());
        Subscription::start_transactions(endpoints, node, self.timeout, &self.backoff, handler, pushes)
    }

    /// Like [`Publisher::on_config_updates`], for settings that start at their defaults whenever the program starts.
    ///
    /// `apply` also receives the values that an earlier process has applied and, once the node has published its
    /// settings, those that it inherits from its type. It may receive a value again. `reset` receives the keys that no
    /// longer have a desired value, and must return them to their defaults. The two are never called concurrently.
    ///
    /// `changed` has the keys that an earlier subscription has left without their default. A value that fails is
    /// delivered again only to a new stream or subscription.
    ///
    /// Subscribe after the lease's first push of `config`, on which inheritance depends, and drop the subscription when
    /// the lease is lost.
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
        self.subscribe_in_memory(changed, apply, Arc::new(move |keys| Box::pin(reset(keys))), None)
    }

    /// For `unum-node`: like [`Publisher::on_config_in_memory`], but `apply` receives the values of all changes together,
    /// and `on_applied` is called whenever the node has caught up with the cluster.
    ///
    /// The subscription belongs to the present lease, so subscribe again after each registration.
    #[doc(hidden)]
    #[must_use = "dropping it ends the subscription"]
    pub fn subscribe_for_node<F, Fut, R, ResetFut>(
        &self,
        changed: Vec<String>,
        apply: F,
        reset: R,
        on_applied: impl Fn() + Send + Sync + 'static,
    ) -> Subscription
    where
        F: Fn(Vec<ConfigRequest>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<ConfigOutcome>> + Send + 'static,
        R: Fn(Vec<String>) -> ResetFut + Send + Sync + 'static,
        ResetFut: Future<Output = ()> + Send + 'static,
    {
        let whole = WholeMessages { epoch: self.epoch, on_applied: Box::new(on_applied) };
        self.subscribe_in_memory(changed, apply, Arc::new(move |keys| Box::pin(reset(keys))), Some(whole))
    }

    /// Reads the values with which a program should start if its settings live in memory. This needs no lease.
    ///
    /// # Errors
    /// If no replica of version 0.5.0 or later answers in time, or the caller may not act as the node.
    pub async fn read_settings(&self, keys: Vec<String>) -> Result<InitialSettings, Error> {
        let node = &self.node.key;
        // Without the key, each secret gets an error.
        let opening_key = match self.endpoints.certificates() {
            Some(certificates) => certificates.opening_key().await.ok(),
            None => None,
        };
        let sealing_key = opening_key.as_ref().map(|key| key.sealing().as_bytes().to_vec()).unwrap_or_default();
        let request = &wire::SettingsRequest { node: Some(node.into()), keys, sealing_key };
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::read_settings(&endpoint, request.clone(), time.share).await
        };
        let reply = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Idempotent, attempt).await?;
        let mut read = InitialSettings::default();
        for wire::ConfigDesiredValue { key, value, .. } in reply.values {
            match opened(opening_key.as_ref(), node, &key, &value.as_str().into()) {
                Ok(value) => read.values.insert(key, value),
                Err(why) => read.errors.insert(key, why),
            };
        }
        read.errors.extend(reply.missing.into_iter().map(|key| (key, MISSING_SECRET.to_owned())));
        Ok(read)
    }

    fn subscribe_in_memory<F, Fut>(
        &self,
        changed: Vec<String>,
        apply: F,
        reset: Reset,
        whole: Option<WholeMessages>,
    ) -> Subscription
    where
        F: Fn(Vec<ConfigRequest>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<ConfigOutcome>> + Send + 'static,
    {
        let in_memory =
            InMemory { reset, changed: changed.into_iter().collect(), revision: self.session.revision(), whole };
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
