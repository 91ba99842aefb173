//! The names by which remedies refer to a client's options.

#[doc(hidden)]
#[derive(Debug)]
pub struct OptionNames {
    pub(super) endpoints: &'static str,
    /// Every place that the endpoints can come from.
    pub(super) endpoint_sources: &'static str,
    pub(super) certs: &'static str,
    /// The last clause of the remedy for a timeout. Empty if the timeout is fixed.
    pub(super) or_raise_timeout: &'static str,
}

impl OptionNames {
    /// The default.
    pub const OF_COMMAND: &'static Self = &Self {
        endpoints: "--endpoints",
        endpoint_sources: "--endpoints or --profile",
        certs: "--certs or --profile",
        or_raise_timeout: ", or raise --timeout",
    };

    /// Agents ignore profiles.
    pub const OF_AGENT: &'static Self = &Self {
        endpoint_sources: "--endpoints or the agent's configuration file",
        certs: "--certs or the agent's configuration file",
        ..*Self::OF_COMMAND
    };

    /// The API of `unum-node`.
    pub const OF_NODE: &'static Self = &Self {
        endpoints: "`Node::builder`",
        endpoint_sources: "`Node::builder`",
        certs: "`NodeBuilder::certs`",
        or_raise_timeout: "",
    };
}
