//! The loop that puts each result in force.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};
use unum_sdk::{Follower, LiveResult};

use super::output::Output;
use super::report::{InForce, Reporter};
use super::routes::Routes;
use super::screen::{Screen, Selection};
use super::template::Template;
use super::workers::Workers;
use crate::followed::Row;

/// How often an unchanged result is compared with the file, which somebody may have edited.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a failure doubles from this to `REVIEW_INTERVAL`. A new result ends it.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);

/// How long a result waits for its additions to be announced, and how long if it also has removals.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVAL_DELAY_MAX: Duration = Duration::from_secs(1);

/// How often additions are announced for one change of the file, if further ones keep arriving.
const ANNOUNCEMENTS_MAX: usize = 3;

/// How often old workers are looked for.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Renderer {
    follower: Follower<Row>,
    screen: Screen,
    template: Template,
    output: Output,
    routes: Option<Routes>,
    reporter: Reporter,
    min_interval: Duration,
    /// The latest result that has been looked at.
    seen: Option<LiveResult<Row>>,
    /// The rows in the file, once this process has compared it.
    written: Option<Selection>,
    /// The text that was last written.
    text: String,
    /// At first, nothing shows whether the previous process has reloaded its last file.
    needs_reload: bool,
    next_change_at: Instant,
}

impl Renderer {
    pub(super) fn new(
        follower: Follower<Row>,
        screen: Screen,
        template: Template,
        output: Output,
        routes: Option<Routes>,
        reporter: Reporter,
        min_interval: Duration,
    ) -> Self {
        Self {
            follower,
            screen,
            template,
            output,
            routes,
            reporter,
            min_interval,
            seen: None,
            written: None,
            text: String::new(),
            needs_reload: true,
            next_change_at: Instant::now(),
        }
    }

    pub(super) async fn run(mut self) -> Infallible {
        let (mut problem, mut retry_pause) = (None, RETRY_PAUSE_MIN);
        loop {
            // A reload is retried even while there is no new file.
            let written = self.write().await;
            let outcome = self.reload().await.and(written);
            self.publish_routes();
            self.report(&outcome);

            let earlier = std::mem::replace(&mut problem, outcome.err());
            match (&earlier, &problem) {
                (_, Some(why)) if earlier != problem => tracing::warn!(why, "the result is not in force; retrying"),
                (Some(_), None) => tracing::warn!("the result is in force again"),
                _ => {}
            }

            let is_current = self.seen.as_ref().is_some_and(LiveResult::is_current);
            retry_pause =
                if earlier.is_some() && is_current { (2 * retry_pause).min(REVIEW_INTERVAL) } else { RETRY_PAUSE_MIN };
            self.wait_for_work(if problem.is_some() { retry_pause } else { REVIEW_INTERVAL }).await;
            while problem.is_none() && self.is_up_to_date() {
                self.wait_for_work(REVIEW_INTERVAL).await;
            }
        }
    }

    /// Whether neither the result nor the file has changed since the last write.
    fn is_up_to_date(&self) -> bool {
        let (Some(seen), Some(latest)) = (&self.seen, self.follower.get()) else { return false };
        latest.is_current()
            && Arc::ptr_eq(&seen.rows, &latest.rows)
            && self.output.read().is_ok_and(|file| file.as_deref() == Some(self.text.as_bytes()))
    }

    /// Makes the file equal to the latest result, as far as possible.
    async fn write(&mut self) -> Result<(), String> {
        let result = self.follower.get().ok_or("there is no result")?;
        self.seen = Some(result.clone());
        let mut selection = self.screen.select(&result.rows)?;

        // Old rows are better than none, so that a proxy can start during an outage.
        let completeness = if result.is_current() {
            self.announce(&mut selection).await
        } else {
            let cause = result.error.map_or("it was not confirmed in time".into(), |error| error.to_string());
            let why = format!("the result is not current: {cause}");
            if self.output.read()?.is_some() {
                return Err(why);
            }
            Err(why)
        };
        if selection.rows.is_empty() && completeness.is_err() {
            return completeness;
        }

        let text = self.template.render(&selection.rows)?;
        let started = Instant::now();
        let replaced = self.output.replace(&text, selection.rows.is_empty()).await;
        if replaced != Ok(false) {
            self.next_change_at = started + self.min_interval;
        }
        self.needs_reload |= replaced?;

        if let Some(routes) = &mut self.routes {
            if self.needs_reload {
                routes.record_file(&selection.rows);
            } else {
                routes.record_reload(&selection.rows, Workers::new());
            }
        }
        let skipped_before = self.written.as_ref().map_or(&[][..], |written| &written.skipped);
        if let Some(why) = selection.skipped.last().filter(|_| selection.skipped != skipped_before) {
            tracing::warn!(skipped = selection.skipped.len(), "{why}");
        }
        (self.written, self.text) = (Some(selection), text);
        completeness
    }

    /// Publishes the selection's new rows, and replaces it with that of a later result. A backend that has withdrawn
    /// meanwhile may not have seen them. Rows that could not be announced are taken out.
    async fn announce(&mut self, selection: &mut Selection) -> Result<(), String> {
        let Self { routes: Some(routes), reporter, follower, screen, seen, .. } = self else { return Ok(()) };
        routes.set_wanted(&selection.rows);
        let limit = if routes.has_removals() { REMOVAL_DELAY_MAX } else { ANNOUNCE_TIMEOUT };
        let announce = async {
            routes.inherit().await.map_err(|error| error.to_string())?;
            for _ in 0..ANNOUNCEMENTS_MAX {
                if selection.rows.iter().all(|row| routes.is_announced(row)) {
                    break;
                }
                let listed = routes.publish(reporter);
                let revision = reporter.routes_revision().await?;
                let result = follower.wait_for_revision(revision, ANNOUNCE_TIMEOUT).await;
                let result = result.map_err(|error| error.to_string())?;
                if !seen.as_ref().is_some_and(|seen| Arc::ptr_eq(&seen.rows, &result.rows)) {
                    *selection = screen.select(&result.rows)?;
                    routes.set_wanted(&selection.rows);
                }
                *seen = Some(result);
                routes.set_announced(listed);
            }
            Ok::<(), String>(())
        };
        let outcome = timeout(limit, announce).await.unwrap_or(Err("the cluster is slow".into()));

        let count = selection.rows.len();
        selection.rows.retain(|row| routes.is_announced(row));
        match outcome {
            Err(why) => Err(format!("new rows cannot be published, so they are not used yet: {why}")),
            Ok(()) if selection.rows.len() < count => Err("new rows arrive faster than they can be published".into()),
            Ok(()) => Ok(()),
        }
    }

    async fn reload(&mut self) -> Result<(), String> {
        let Some(written) = self.written.as_ref().filter(|_| self.needs_reload) else { return Ok(()) };
        let reloaded = self.output.reload().await;
        if reloaded.is_err() {
            self.next_change_at = Instant::now() + self.min_interval;
        }
        let old_workers = reloaded?;
        self.needs_reload = false;
        tracing::info!(rows = written.rows.len(), "the file is in force");
        if let Some(routes) = &mut self.routes {
            routes.record_reload(&written.rows, old_workers);
        }
        Ok(())
    }

    fn publish_routes(&mut self) {
        if let Some(routes) = &mut self.routes {
            routes.publish(&self.reporter);
        }
    }

    fn report(&self, outcome: &Result<(), String>) {
        match (outcome, &self.written) {
            (Err(why), _) => self.reporter.set_file(Err(why.clone())),
            (Ok(()), Some(Selection { rows, skipped })) => self.reporter.set_file(Ok(InForce {
                row_count: rows.len(),
                skipped_count: skipped.len(),
                skipped_example: skipped.first().cloned(),
            })),
            (Ok(()), None) => {}
        }
    }

    /// Waits for a new result, or for `pause`. Meanwhile, it lets go of the rows of workers that exit.
    async fn wait_for_work(&mut self, pause: Duration) {
        let change = self.seen.as_ref().map(|seen| self.follower.wait_for_change(seen, pause));
        let next_change_at = self.next_change_at;
        let work = async {
            match change {
                // A timeout is work too.
                Some(change) => drop(change.await),
                None => sleep(pause).await,
            }
            sleep_until(next_change_at).await;
        };

        tokio::pin!(work);
        while let Some(routes) = self.routes.as_mut().filter(|routes| routes.is_draining()) {
            if timeout(DRAIN_POLL_INTERVAL, &mut work).await.is_ok() {
                return;
            }
            match routes.release_exited() {
                Ok(true) => self.publish_routes(),
                Ok(false) => {}
                Err(why) => tracing::warn!(why, "cannot tell whether old workers have exited"),
            }
        }
        work.await;
    }
}
