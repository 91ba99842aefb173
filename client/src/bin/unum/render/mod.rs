//! `unum render`: keeps a file equal to a template over a followed query. `docs/design/routing.md` gives the reasons.
//!
//! `screen` chooses the rows that the `template` may see, and `output` puts the text in force. `routes` tracks the rows
//! that the program and its `workers` may still use, and `report` publishes them. `renderer` is the loop around them.

mod output;
mod renderer;
mod report;
mod routes;
mod screen;
mod template;
mod workers;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use unum_agent::runtime::lease::Kind;
use unum_agent::setup::{sanitize, system_host_name};
use unum_host::collect::host_ip;
use unum_host::signal;
use unum_proto::schemas::is_built_in;
use unum_sdk::{Client, Error, Invalid, TableName, live};

use self::output::{CommandArgs, Output};
use self::renderer::Renderer;
use self::report::Reporter;
use self::routes::Routes;
use self::screen::Screen;
use self::template::Template;
use crate::Connection;
use crate::followed::QueryArgs;
use crate::identity::Identity;
use crate::output::{print_verbatim, warn};

const NODE_TYPE: &str = "render";

/// Keep a file equal to a template over a query's result, and reload the program that reads it.
///
/// It runs as the node render/HOST__FILE, unless --node-type or --id names another. See docs/reference/ROUTING.md.
#[derive(Debug, Args)]
pub(crate) struct RenderArgs {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    query: QueryArgs,
    /// Jinja template. The variable `rows` has the result.
    #[arg(long, value_name = "FILE")]
    template: PathBuf,
    /// File to write. With --once, the default is standard output.
    #[arg(short = 'o', long, value_name = "FILE", required_unless_present = "once")]
    output: Option<PathBuf>,
    #[command(flatten)]
    screen: Screen,
    #[command(flatten)]
    commands: CommandArgs,
    /// Let an empty result replace the file.
    #[arg(long)]
    allow_empty: bool,
    /// Publish the rows that are in force as this table, so that a backend can wait until no proxy lists it.
    #[arg(long, value_name = "TABLE", conflicts_with = "once", value_parser = parse_table)]
    publish: Option<TableName>,
    /// Shortest time between two changes of the file.
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = humantime::parse_duration)]
    min_interval: Duration,
    /// Render one current result and exit, without publishing a node.
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    identity: Identity,
}

impl RenderArgs {
    pub(crate) fn is_daemon(&self) -> bool {
        !self.once
    }
}

fn parse_table(text: &str) -> Result<TableName, Invalid> {
    if is_built_in(text) || text == report::FILE_TABLE {
        return Err(Invalid::new(format!("{text} is the name of a built-in table"), "choose another, such as routes"));
    }
    text.parse()
}

pub(crate) async fn run(args: RenderArgs) -> Result<(), Error> {
    let (sql, template) = (args.query.text()?, Template::read(&args.template).map_err(Error::Refused)?);
    let output = match &args.output {
        Some(path) => {
            args.refuse_to_overwrite_inputs(path)?;
            Some(Output::open(path, args.commands.clone(), args.allow_empty).map_err(Error::Refused)?)
        }
        None => None,
    };

    match output {
        Some(output) if !args.once => {
            let stop = signal::stop();
            let client = args.connection.long_lived()?;
            keep_rendering(args, &client, &sql, template, output, stop).await
        }
        output => render_once(&args, &sql, &template, output).await,
    }
}

impl RenderArgs {
    fn refuse_to_overwrite_inputs(&self, output: &Path) -> Result<(), Error> {
        let Ok(output) = output.canonicalize() else { return Ok(()) };
        let mut inputs = [self.template.as_path()].into_iter().chain(self.query.file());
        if inputs.any(|input| input.canonicalize().is_ok_and(|input| input == output)) {
            return Err(Error::Refused(
                "--output would overwrite the template or the query; choose another file".into(),
            ));
        }
        Ok(())
    }
}

async fn render_once(args: &RenderArgs, sql: &str, template: &Template, output: Option<Output>) -> Result<(), Error> {
    let client = args.connection.builder()?.build()?;
    let result = live::query_once(&client, sql, args.query.parameters()).await;
    let result = result.map_err(|error| args.query.locate(error))?;
    result.diagnostics.iter().for_each(|diagnostic| warn(&diagnostic.to_string()));

    let selection = args.screen.select(&result.rows).map_err(Error::Refused)?;
    selection.skipped.iter().for_each(|why| warn(why));
    let text = template.render(&selection.rows).map_err(Error::Refused)?;

    match output {
        Some(output) => output.replace_once(&text, selection.rows.is_empty()).await.map_err(Error::Refused),
        None => print_verbatim(text.as_bytes()),
    }
}

async fn keep_rendering(
    args: RenderArgs,
    client: &Client,
    sql: &str,
    template: Template,
    output: Output,
    stop: impl Future,
) -> Result<(), Error> {
    let RenderArgs { query, screen, publish, min_interval, mut identity, .. } = args;
    let file_name = output.path().file_name().unwrap_or_default().to_string_lossy();
    identity.name_by_default(NODE_TYPE, format!("{}__{}", system_host_name(), sanitize(&file_name)));
    let node = identity.describe(host_ip(), report::ttl(), None)?;
    let mut routes = publish.clone().map(|table| Routes::new(client.clone(), table, node.key.clone()));
    let publisher = identity.publisher(client, Kind::Render, node)?;

    // Find mistakes before the node exists, because it would stay behind and go down.
    let follower = query.follow(client, sql);
    tokio::pin!(stop);
    let first = tokio::select! {
        first = query.first_result(&follower) => first?,
        _ = &mut stop => return Ok(()),
    };
    let rows = screen.select(&first.rows).map_err(Error::Refused)?.rows;
    template.render(&rows).map_err(Error::Refused)?;
    if let Some(routes) = &mut routes {
        routes.check_columns(&first.rows)?;
        if first.is_current() {
            routes.inherit().await?;
        }
    }
    drop((first, rows));

    tracing::info!(node = %publisher.node().key, file = %output.path().display(), "rendering");
    let (reporter, mut reporting) = Reporter::start(publisher, publish, output.path());
    let renderer = Renderer::new(follower, screen, template, output, routes, reporter, min_interval);
    let ended = tokio::select! {
        never = renderer.run() => match never {},
        error = reporting.failure() => Err(error),
        _ = stop => Ok(()),
    };
    reporting.stop().await;
    ended
}
