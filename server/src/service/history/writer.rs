//! Writes the state at each sample marker to this replica's files.

use std::sync::Arc;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::history::Sample;
use unum_history::Writer;
use unum_raft::AlarmKind;

use super::space::Space;
use super::{Error, HistoryService};

pub(super) async fn run(service: HistoryService) {
    let pending = service.group.pending_samples();
    // The writer remembers the previous sample. After a failure, a new one starts with a complete sample.
    let mut writer = None;
    let mut skipped = 0;
    loop {
        let state = pending.next().await;
        // A restart replays markers whose files exist.
        if let Some(sample) = state.history().latest().copied().filter(|sample| !service.store.has(sample.into())) {
            let started = Instant::now();
            writer = match service.space().await.is_some_and(Space::fits_sample) || service.make_space().await {
                true => write(&service, writer, sample, Arc::clone(&state)).await.map_err(|error| error.to_string()),
                false => Err("the disk is nearly full".to_owned()),
            }
            .inspect_err(|why| tracing::warn!(sample = sample.id, why, "skipping a history sample"))
            .ok();
            if writer.is_some() {
                skipped = 0;
                metrics::histogram!("unum_history_write_seconds").record(started.elapsed().as_secs_f64());
            } else {
                skipped += 1;
            }
            service.group.raise(AlarmKind::HistorySkipped, (skipped > 0).then_some(skipped));
        }
        pending.finish();
        service.unevaluated.send_replace(Some(state));
    }
}

async fn write(
    service: &HistoryService,
    writer: Option<Writer>,
    sample: Sample,
    state: Arc<State>,
) -> Result<Writer, Error> {
    let write = move |store: &unum_history::Store| {
        let mut writer = writer.unwrap_or_else(|| Writer::new(store.clone()));
        let tables = state.history().tables_at(sample.id);
        let tables: Vec<_> = tables.map(|(table, version)| (table.clone(), version.first_sample)).collect();
        writer.write((&sample).into(), &state, &tables)?;
        Ok(writer)
    };
    service.blocking(write).await
}
