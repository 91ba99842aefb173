//! A real PD server and one store, from the binaries in `UNUM_PD_SERVER` and `UNUM_TIKV_SERVER`.

use std::path::Path;

use anyhow::Context;
use tempfile::TempDir;
use unum_chaos_tests::harness::cluster::{Process, ports, until};

pub(super) struct Storage {
    pub store: Process,
    _pd: Process,
    pub pd_address: String,
    _dir: TempDir,
}

impl Storage {
    /// Starts a PD server and a TiKV server. Returns `None` unless `UNUM_PD_SERVER` is set.
    pub(super) async fn start() -> anyhow::Result<Option<Self>> {
        let Ok(pd) = std::env::var("UNUM_PD_SERVER") else { return Ok(None) };
        let tikv = std::env::var("UNUM_TIKV_SERVER").context("set UNUM_TIKV_SERVER too")?;
        let address = || anyhow::Ok(format!("127.0.0.1:{}", ports::free()?));
        let (dir, pd_address, peer, store, status) =
            (tempfile::tempdir()?, address()?, address()?, address()?, address()?);
        let (at, pd_log) = (dir.path().display(), dir.path().join("pd.log"));
        let start = async |program: &str, name: &str, flags: String, logged: &str| {
            let args: Vec<_> = flags.split(' ').map(str::to_owned).collect();
            let process = Process::spawn(Path::new(program), &args, &dir.path().join(name))?;
            until(logged, async || std::fs::read_to_string(&pd_log).ok()?.contains(logged).then_some(())).await?;
            anyhow::Ok(process)
        };
        let flags = format!(
            "--client-urls=http://{pd_address} --peer-urls=http://{peer} --data-dir={at}/pd --log-file={at}/pd.log"
        );
        let pd = start(&pd, "pd.out", flags, "leader is ready to serve").await?;
        let flags = format!("--pd={pd_address} --addr={store} --status-addr={status} --data-dir={at}/tikv");
        let store = start(&tikv, "tikv.out", flags, "put store ok").await?;
        Ok(Some(Self { store, _pd: pd, pd_address, _dir: dir }))
    }
}
