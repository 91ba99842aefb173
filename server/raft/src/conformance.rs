//! openraft's own storage suite, on both engines.

use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use unum_storage::{Engine, MemoryEngine, SledEngine, Store};

use crate::log::store::LogStore;
use crate::state_machine::{ApplyThread, StateMachine};
use crate::types::TypeConfig;

fn stores(engine: Arc<dyn Engine>) -> (LogStore, ApplyThread) {
    let store = Store::start(engine).unwrap();
    let machine = StateMachine::open(1.into(), store.clone(), std::env::temp_dir()).unwrap();
    (LogStore::open(store).unwrap(), ApplyThread::start(machine).unwrap())
}

struct OnSled;

impl StoreBuilder<TypeConfig, LogStore, ApplyThread, tempfile::TempDir> for OnSled {
    async fn build(&self) -> Result<(tempfile::TempDir, LogStore, ApplyThread), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().unwrap();
        let (log, state_machine) = stores(Arc::new(SledEngine::open(dir.path()).unwrap()));
        Ok((dir, log, state_machine))
    }
}

struct InMemory;

impl StoreBuilder<TypeConfig, LogStore, ApplyThread> for InMemory {
    async fn build(&self) -> Result<((), LogStore, ApplyThread), StorageError<TypeConfig>> {
        let (log, state_machine) = stores(Arc::new(MemoryEngine::default()));
        Ok(((), log, state_machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sled_store_passes_the_openraft_test_suite() {
    Suite::test_all(OnSled).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_store_passes_the_openraft_test_suite() {
    Suite::test_all(InMemory).await.unwrap();
}
