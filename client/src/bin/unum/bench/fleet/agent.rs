//! A replayed node's agent. Like a real one, it sends one push per reading, and deltas after the first.

use std::time::SystemTime;

use unum_proto::model::UnchangedTable;
use unum_sdk::{Error, Publisher};

use super::delta::DeltaTemplate;
use super::replay::{Replay, Turn};

/// Delta templates, indexed by step and table.
pub(super) type Templates = Vec<Vec<DeltaTemplate>>;

pub(super) fn templates(replay: &Replay) -> Result<Templates, Error> {
    let of_step = |step| replay.tables.iter().map(|table| DeltaTemplate::new(table, step)).collect();
    (0..replay.steps).map(of_step).collect()
}

pub(super) struct Agent {
    publisher: Publisher,
    /// See [`Publisher::take_bases`].
    bases: Option<Vec<(u64, bool)>>,
}

impl Agent {
    pub(super) fn new(publisher: Publisher) -> Self {
        Self { publisher, bases: None }
    }

    pub(super) fn pace(&self) -> f64 {
        self.publisher.pace()
    }

    /// Pushes the replay step `turn`, which must directly follow the last step that was pushed successfully.
    pub(super) async fn push(&mut self, replay: &Replay, templates: &Templates, turn: Turn) -> Result<(), Error> {
        let collected_at_us = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_micros() as i64);
        let names = replay.tables.iter().map(|table| &table.schema.name).collect::<Vec<_>>();
        if let Some(mut bases) = self.bases.take() {
            let (mut unchanged, mut deltas, mut replaced) = (Vec::new(), Vec::new(), Vec::new());
            for ((&table, template), base) in names.iter().zip(&templates[turn.step]).zip(&mut bases) {
                let (revision, is_multipart) = *base;
                if template.is_unchanged && !is_multipart {
                    unchanged.push(UnchangedTable { table: table.clone(), revision, collected_at_us });
                } else {
                    deltas.push(template.fill(turn.variant, revision, collected_at_us));
                    replaced.push(base);
                }
            }
            if let Some(ack) = self.publisher.push_deltas(unchanged, deltas).await? {
                replaced.into_iter().for_each(|base| *base = (ack.revision, false));
                self.bases = Some(bases);
                return Ok(());
            }
        }
        let node = &self.publisher.node().key;
        let tables = replay.tables.iter().map(|table| table.snapshot(node, turn, collected_at_us)).collect();
        self.publisher.push_whole(tables).await?;
        self.bases = self.publisher.take_bases(names.into_iter());
        Ok(())
    }
}
