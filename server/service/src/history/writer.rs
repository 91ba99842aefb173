//! Writes the state at each sample marker to this replica's files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::history::Sample;
use unum_history::Writer;
use unum_raft::AlarmKind;
use unum_sql::increases::SampleWriter;

use super::space::Space;
use super::{Error, HistoryService, derived};

/// The time for a sample and its increases above which a range that ends now omits the sample instead of waiting.
const SLOW_WRITE: Duration = Duration::from_secs(3);

pub(super) async fn run(service: HistoryService) {
    let pending = service.group.pending_samples();
    // The writer remembers the previous sample. After a failure, a new one starts with a complete sample.
    let mut writer = None;
    let mut skipped = 0;
    let mut increases = SampleWriter::default();
    loop {
        let state = pending.next().await;
        let (started, mut has_time) = (Instant::now(), false);
        // Skip a sample whose file already exists, as happens when a restart replays the Raft log.
        if let Some(sample) = state.history().latest().copied().filter(|sample| !service.store.has(sample.into())) {
            writer = match service.space().await.is_some_and(Space::fits_sample) || service.make_space().await {
                true => write(&service, writer, sample, Arc::clone(&state)).await.map_err(|error| error.to_string()),
                false => Err("the disk is nearly full".to_owned()),
            }
            .inspect_err(|why| tracing::warn!(sample = sample.id, why, "skipping a history sample"))
            .ok();
            if writer.is_some() {
                skipped = 0;
                // Computing the increases later, from the files, costs more. Only a waiting sample justifies that.
                has_time = service.index().latest_id() == sample.id;
                metrics::histogram!("unum_history_write_seconds").record(started.elapsed().as_secs_f64());
            } else {
                skipped += 1;
            }
            service.group.raise(AlarmKind::HistorySkipped, (skipped > 0).then_some(skipped));
        }
        service.unevaluated.send_replace(Some(Arc::clone(&state)));
        if has_time {
            increases = derived::write_sample(&service, increases, Arc::clone(&state)).await;
        }
        let unused = (!has_time).then(|| std::mem::take(&mut increases));
        service.writes_slowly.store(started.elapsed() > SLOW_WRITE, Ordering::Relaxed);
        pending.finish();
        // Drop on a blocking thread, because this may free a copy of the whole catalog.
        tokio::task::spawn_blocking(move || drop((state, unused)));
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
    service.background(write).await
}
