//! A node's subscription to `SET CONFIG` changes: the task that runs a `Subscriber`.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use unum_proto::model::{ConfigOutcome, NodeKey, ReportDetails};

use super::reporter::Reporter;
use super::subscriber::{Apply, Confirmations, Subscriber};
use super::transactions::{ConfirmWithin, Contact, Reverter, SharedHandler};
use super::{ConfigTransactions, ConfigUpdate, InMemory};
use crate::backoff::Backoff;
use crate::session::Session;
use crate::transport::Endpoints;

/// A running subscription to configuration changes. Dropping it cancels the subscription.
#[derive(Debug)]
pub struct Subscription(#[expect(dead_code, reason = "dropping it ends the task")] AbortOnDropHandle<()>);

impl Subscription {
    pub(crate) fn start<F, Fut>(
        endpoints: Endpoints,
        node: NodeKey,
        timeout: Duration,
        backoff: &Backoff,
        apply: F,
        in_memory: Option<InMemory>,
    ) -> Self
    where
        F: Fn(Vec<ConfigUpdate>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<(ConfigOutcome, ReportDetails)>> + Send + 'static,
    {
        let apply: Apply = Arc::new(move |requests| Box::pin(apply(requests)));
        let reporter = Reporter { endpoints, node, timeout, backoff: backoff.fresh() };
        let subscriber = Subscriber::new(reporter, backoff, apply, in_memory);
        Self(AbortOnDropHandle::new(tokio::spawn(subscriber.run(None))))
    }

    pub(crate) fn start_transactions<H: ConfigTransactions>(
        endpoints: Endpoints,
        node: NodeKey,
        timeout: Duration,
        backoff: &Backoff,
        handler: H,
        (mut contact, session, confirm_within): (Contact, Session, ConfirmWithin),
    ) -> Self {
        let reporter = Reporter { endpoints, node, timeout, backoff: backoff.fresh() };
        let (shared, listed) = (Arc::new(SharedHandler::new(handler, confirm_within)), watch::Sender::new(None));
        let reverter = Reverter::new(Arc::clone(&shared), reporter.clone(), contact.clone(), listed.subscribe());
        let apply: Apply = Arc::new(move |updates| {
            let shared = Arc::clone(&shared);
            Box::pin(async move { shared.apply(updates).await })
        });
        let subscriber = Subscriber::new(reporter, backoff, apply, None);
        let subscribe = async move {
            // The first push proves that this process has the lease, and its revision follows all earlier reports.
            let has_pushed = contact.wait_for(Option::is_some).await.is_ok();
            if has_pushed {
                subscriber.run(Some(Confirmations { listed, revision: session.revision() })).await;
            }
        };
        Self(AbortOnDropHandle::new(tokio::spawn(async move {
            futures::future::join(subscribe, reverter.run()).await;
        })))
    }
}
