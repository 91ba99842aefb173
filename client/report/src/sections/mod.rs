//! The sections after the first page. Each table or chart cites one query.

mod chart;
mod coverage;
mod failures;
mod hosts;
mod load;
mod locks;
pub(crate) mod regressions;
mod statements;

use unum_sdk::Error;

pub(crate) use self::coverage::SOURCES;
pub(crate) use self::failures::ERRORS;
pub(crate) use self::statements::TOTALS;
use crate::context::Context;
use crate::model::Section;
use crate::{database_events, events, slices};

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Load,
    Statements,
    Locks,
    Hosts,
    Changes,
    Coverage,
}

pub(crate) const ALL: [Kind; 6] =
    [Kind::Load, Kind::Statements, Kind::Locks, Kind::Hosts, Kind::Changes, Kind::Coverage];

impl Kind {
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Load => "Load",
            Self::Statements => "Statements",
            Self::Locks => "Locks and transactions",
            Self::Hosts => "Hosts and replication",
            Self::Changes => "Changes and events",
            Self::Coverage => "Coverage",
        }
    }

    pub(crate) async fn collect(self, context: &Context<'_>) -> Result<Section, Error> {
        let (id, charts, tables) = match self {
            Self::Load => ("load", load::charts(context).await?, load::tables(context).await?),
            Self::Statements => ("statements", Vec::new(), statements::tables(context).await?),
            Self::Locks => ("locks", Vec::new(), locks::tables(context).await?),
            Self::Hosts => ("hosts", hosts::charts(context).await?, hosts::tables(context).await?),
            Self::Changes => {
                let mut settings = slices::latest(context, events::SETTINGS, events::settings_sql).await?;
                // Drop the warnings of the joined live tables: they concern nodes that are down now, not during the
                // report's range.
                settings.source.warnings.clear();
                let tables = vec![
                    settings,
                    events::schema_changes(context).await?,
                    slices::latest(context, events::RESTARTS, events::restarts_sql).await?,
                    slices::latest(context, database_events::EVENTS, database_events::sql).await?,
                ];
                ("changes", Vec::new(), tables)
            }
            Self::Coverage => ("coverage", Vec::new(), coverage::tables(context).await?),
        };
        Ok(Section { id, title: self.title(), charts, tables })
    }
}
