//! Copies the totals of expired samples from other members, because they cannot be computed again.
//!
//! Members merge their files at different times, so they compare the intervals that the files cover, and not the files.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use unum_catalog::history::{BLOCK_SAMPLES, History};
use unum_common::ticker;
use unum_history::derived::DerivedFile;
use unum_raft::Member;
use unum_raft::transport::{Destination, PeerError, TotalsFile};
use unum_sql::increases::{irreplaceable_files, is_valid};

use super::backfill::read_part;
use super::{Error, HistoryService};

const INTERVAL: Duration = Duration::from_secs(1);

/// How often to ask the other members while nothing changes here. One of them may have returned, or been upgraded.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

/// One file is verified this often, so that corruption is found while other members still have a copy.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

/// How long a reader that lacks totals waits for them to be copied.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The intervals of a file end in one block.
const SPAN_MAX: u64 = BLOCK_SAMPLES;

/// What a survey depends on locally: the last summarized block, and the number of files with totals.
type Inputs = (Option<u64>, usize);

/// The result of the last survey.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Progress {
    inputs: Inputs,
    /// The number of samples whose totals another member has, and this replica lacks.
    pub(super) missing: u64,
    is_copying: bool,
}

pub(super) async fn run(service: HistoryService) {
    let (mut survey_at, mut verify_at, mut verified) = (Instant::now(), Instant::now() + VERIFY_INTERVAL, None);
    loop {
        ticker::next(INTERVAL).await;
        let history = service.index();
        if Instant::now() >= verify_at {
            verified = verify_next(&service, &history, verified).await;
            verify_at = Instant::now() + VERIFY_INTERVAL;
        }
        let has_changed = service.totals.borrow().inputs != service.inputs(&history);
        if has_changed || Instant::now() >= survey_at {
            copy_missing(&service, &history).await;
            survey_at = Instant::now() + SURVEY_INTERVAL;
        }
    }
}

async fn copy_missing(service: &HistoryService, history: &History) {
    let mut offers = if history.summarized_blocks().is_empty() { Vec::new() } else { survey(service).await };
    // The largest files first, because they make smaller ones unnecessary.
    offers.sort_by_key(|(_, file)| {
        (Reverse(file.last_sample.saturating_sub(file.first_sample)), Reverse(file.last_sample))
    });
    let report = |is_copying: bool| {
        let (inputs, own) = (service.inputs(history), Coverage::of(&service.totals_files()));
        let missing: BTreeSet<u64> = offers.iter().flat_map(|(_, file)| own.lacks(file, history)).collect();
        service.totals.send_replace(Progress {
            inputs,
            missing: missing.len() as u64,
            is_copying: is_copying && !missing.is_empty(),
        });
        own
    };
    let (mut own, mut failed) = (report(true), BTreeSet::new());
    for (member, file) in &offers {
        // Increases that reach into retained samples are valid only beside those samples.
        let is_usable = history.summarized(file.last_sample).is_some()
            || history.sample(file.last_sample).is_some_and(|sample| service.store.has(sample.into()));
        if !is_usable
            || failed.contains(&member.id)
            || own.lacks(file, history).next().is_none()
            || !service.space().await.is_some_and(|space| space.can_copy(file.bytes, false))
        {
            continue;
        }
        match download(service, member, file).await {
            Ok(()) => own.add(file),
            Err(error) => {
                tracing::warn!(%error, table = file.table, from = u64::from(member.id), "cannot copy history totals");
                failed.insert(member.id);
            }
        }
    }
    report(false);
}

/// The files of the other members that answer.
async fn survey(service: &HistoryService) -> Vec<(Member, TotalsFile)> {
    let list = async |member: Member| {
        let files =
            service.group.peer_client().list_totals(Destination { replica: member.id, addr: &member.addr }).await;
        let files = files.inspect_err(|error| tracing::debug!(%error, "cannot list a member's history totals"));
        Vec::from_iter(files.unwrap_or_default().into_iter().map(|file| (member.clone(), file)))
    };
    let others = service.group.members().members.into_iter().filter(|member| member.id != service.group.replica());
    join_all(others.map(list)).await.concat()
}

async fn download(service: &HistoryService, member: &Member, file: &TotalsFile) -> Result<(), Error> {
    let (to, bytes) = (Destination { replica: member.id, addr: &member.addr }, file.bytes);
    let mut download = service.blocking(move |store| store.receive_derived(bytes)).await?;
    let mut offset = 0;
    while offset < bytes {
        let part = read_part(member, service.group.peer_client().read_totals(to, file, offset)).await?;
        offset += part.len() as u64;
        download = service.blocking(move |_| download.write(&part).map(|()| download)).await?;
    }
    let history = service.index();
    service.blocking(move |store| download.install(|header| is_valid(store, &history, header))).await
}

/// Verifies the file that follows `previous`, and returns its ID. `None` starts the next pass.
async fn verify_next(service: &HistoryService, history: &History, previous: Option<u64>) -> Option<u64> {
    let files = irreplaceable_files(&service.store, history).into_iter();
    let file = files.filter(|file| Some(file.id()) > previous).min_by_key(|file| file.id())?;
    let id = file.id();
    if let Err(error) = service.background(move |_| file.verify()).await {
        tracing::warn!(%error, "a file of history totals failed verification");
    }
    Some(id)
}

impl HistoryService {
    /// This replica's files with totals of expired samples.
    pub fn totals_files(&self) -> Vec<TotalsFile> {
        irreplaceable_files(&self.store, &self.index()).iter().map(describe).collect()
    }

    /// The next part of such a file, decrypted. It is empty at the end.
    pub async fn read_totals(&self, wanted: &TotalsFile, offset: u64) -> Result<Vec<u8>, Error> {
        let file = self.store.derived().into_iter().find(|file| file.id() == wanted.id && describe(file) == *wanted);
        let file = file.ok_or_else(|| PeerError::NotReached("the file of totals has been replaced".into()))?;
        self.blocking(move |_| file.read_part(offset, usize::MAX)).await
    }

    /// Waits briefly until this replica has all totals that reachable members have. Returns whether it still lacks any.
    pub(crate) async fn lacks_totals(&self) -> bool {
        if self.group.members().members.len() == 1 {
            return false;
        }
        let is_settled = |progress: &Progress| !progress.is_copying && progress.inputs == self.inputs(&self.index());
        // After a timeout, the last survey decides.
        let _ = tokio::time::timeout(WAIT_MAX, self.totals.subscribe().wait_for(is_settled)).await;
        self.totals.borrow().missing > 0
    }

    fn inputs(&self, history: &History) -> Inputs {
        (history.summarized_blocks().pop(), irreplaceable_files(&self.store, history).len())
    }
}

fn describe(file: &Arc<DerivedFile>) -> TotalsFile {
    let (first_sample, last_sample) = file.header().ids().into_inner();
    TotalsFile { id: file.id(), table: file.header().table.to_string(), first_sample, last_sample, bytes: file.bytes() }
}

/// The intervals that some files cover, as their table and their last and first sample.
#[derive(Default)]
pub(super) struct Coverage(BTreeSet<(String, u64, u64)>);

impl Coverage {
    pub(super) fn of<'a>(files: impl IntoIterator<Item = &'a TotalsFile>) -> Self {
        let mut coverage = Self::default();
        files.into_iter().for_each(|file| coverage.add(file));
        coverage
    }

    fn add(&mut self, file: &TotalsFile) {
        self.0.insert((file.table.clone(), file.last_sample, file.first_sample));
    }

    /// The samples that end an interval which only `file` covers, and which cannot be computed.
    pub(super) fn lacks<'a>(&self, file: &TotalsFile, history: &'a History) -> impl Iterator<Item = u64> + use<'a> {
        let near = self.0.range((file.table.clone(), file.first_sample.saturating_add(1), 0)..);
        let near = near
            .take_while(|(table, last, _)| *table == file.table && last.saturating_sub(SPAN_MAX) < file.last_sample);
        let covered: Vec<_> = near.map(|(_, last, first)| first.saturating_add(1)..=*last).collect();
        let is_purged =
            file.table.parse().ok().and_then(|table| history.purged_through(&table)) >= Some(file.first_sample);
        let ends = (file.first_sample.saturating_add(1)..=file.last_sample).rev().take(SPAN_MAX as usize);
        ends.filter(move |id| {
            let is_expired = |id: u64| history.summarized(id).is_some();
            let is_known = is_expired(*id) || history.sample(*id).is_some();
            !is_purged
                && is_known
                && (is_expired(*id) || is_expired(id - 1))
                && !covered.iter().any(|ids| ids.contains(id))
        })
    }
}
