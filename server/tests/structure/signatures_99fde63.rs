//! Signatures of release 99fde63, which import paths alone do not check. This file must keep compiling.

#![allow(dead_code)]

use std::path::PathBuf;

use unum_proto::model::Principal;
use unum_server::consensus::Group;
use unum_server::service::backup::{Backup, BackupError, BackupService};
use unum_server::sql::names::SCHEMAS;
use unum_server::sql::statement::configure::What;

const _: [&str; 4] = SCHEMAS;

async fn back_up(group: Group, scratch: PathBuf, by: &Principal) -> Result<Backup, BackupError> {
    BackupService::new(group, scratch).take(false, by).await
}

fn condition(what: What) -> Option<Box<impl ToString>> {
    if let What::Update { condition, .. } = what { condition } else { None }
}
