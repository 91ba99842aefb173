//! `unum mcp`: a Model Context Protocol server on standard input and output.

mod result;
mod tools;

use std::io::IsTerminal;
use std::os::fd::AsFd;

use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, Implementation, ListToolsResult,
    PaginatedRequestParams, ServerCapabilities, ServerConfig,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use tokio::fs::File;
use tokio::sync::Semaphore;
use unum_sdk::{Client, Error};

use crate::Connection;
use crate::output::warn;

/// Tool calls that run at a time. Others wait.
const CALLS_MAX: usize = 4;

/// Serves one assistant until it closes standard input. An unreachable cluster fails the calls, not the server.
pub(crate) async fn run(connection: Connection) -> Result<(), Error> {
    if std::io::stdin().is_terminal() {
        warn("waiting for MCP messages; press Ctrl-C, and let an assistant start this command (docs/reference/MCP.md)");
    }
    let server = Server { client: connection.long_lived()?, slots: Semaphore::new(CALLS_MAX) };
    let transport = (duplicate(std::io::stdin())?, duplicate(std::io::stdout())?);
    let running = server.serve(transport).await.map_err(|error| {
        Error::Refused(format!(
            "the MCP handshake failed: {error}; let an MCP client start this command (docs/reference/MCP.md)"
        ))
    })?;
    running.waiting().await.map(drop).map_err(|error| Error::Protocol(format!("the MCP server failed: {error}")))
}

fn duplicate(stream: impl AsFd) -> Result<File, Error> {
    let descriptor = stream.as_fd().try_clone_to_owned();
    let descriptor = descriptor.map_err(|error| Error::Refused(format!("cannot open a standard stream: {error}")))?;
    Ok(File::from_std(descriptor.into()))
}

struct Server {
    client: Client,
    slots: Semaphore,
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("unum", env!("CARGO_PKG_VERSION")))
            .with_instructions(include_str!("instructions.md"))
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(tools::list()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let call = async {
            let _slot = self.slots.acquire().await;
            tools::call(&self.client, &request.name, request.arguments.unwrap_or_default()).await
        };
        let result = match context.ct.run_until_cancelled(call).await {
            None => return Err(ErrorData::internal_error("the call was cancelled", None)),
            Some(Ok(None)) => {
                let names: Vec<_> = tools::list().into_iter().map(|tool| tool.name).collect();
                return Err(ErrorData::invalid_params(format!("unknown tool; use {}", names.join(", ")), None));
            }
            Some(Ok(Some(result))) => CallToolResult::structured(result),
            // The model sees the error of a tool, and can correct its call.
            Some(Err(error)) => CallToolResult::error(vec![ContentBlock::text(result::shorten(error.to_string()))]),
        };
        Ok(result.into())
    }
}
