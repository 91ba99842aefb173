//! Publisher instances and registration. An instance distinguishes publishers that use the same node name.

use serde::{Deserialize, Serialize};

use super::invalid::{at_most, quoted};
use super::limits::{DESCRIPTION_CHARS_MAX, INSTANCE_ID_CHARS_MAX};
use super::{Invalid, NodeKey};

/// A publisher's instance ID and location, validated on construction and deserialization.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Unchecked")]
pub struct Instance {
    id: String,
    evidence: Evidence,
}

/// A publisher's self-reported location. Any field may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The host name.
    pub host: String,
    /// The publisher's IP address.
    pub ip: String,
    /// The kernel's boot ID.
    pub boot_id: String,
    /// The operating system's machine ID. Machines cloned from one image may share it.
    pub machine_id: String,
}

/// A deserialized instance before validation.
#[derive(Deserialize)]
struct Unchecked {
    id: String,
    evidence: Evidence,
}

impl TryFrom<Unchecked> for Instance {
    type Error = Invalid;

    fn try_from(Unchecked { id, evidence }: Unchecked) -> Result<Self, Invalid> {
        Self::new(id, evidence)
    }
}

impl Instance {
    /// Creates an instance. A publisher either persists `id` across restarts or generates one per process.
    ///
    /// # Errors
    /// If `id` is not 1 to 128 visible ASCII characters, or a field of `evidence` is too long or has control
    /// characters.
    pub fn new(id: impl Into<String>, evidence: Evidence) -> Result<Self, Invalid> {
        let id = id.into();
        let is_legal = |c: char| c.is_ascii_graphic();
        if id.is_empty() || id.len() > INSTANCE_ID_CHARS_MAX || !id.chars().all(is_legal) {
            return Err(Invalid::new(
                format!("{} is not a valid instance id", quoted(&id)),
                format!("use 1 to {INSTANCE_ID_CHARS_MAX} characters without spaces, for example a UUID"),
            ));
        }
        let Evidence { host, ip, boot_id, machine_id } = &evidence;
        for (what, text) in [("host", host), ("ip", ip), ("boot id", boot_id), ("machine id", machine_id)] {
            at_most(
                format_args!("the {what} of instance {id}"),
                text.chars().count(),
                DESCRIPTION_CHARS_MAX,
                "characters",
            )?;
            if text.chars().any(char::is_control) {
                let what = format!("invalid {what} {} for instance {id}", quoted(text));
                return Err(Invalid::new(what, "remove the control characters"));
            }
        }
        Ok(Self { id, evidence })
    }

    /// Returns the instance ID.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the publisher's location.
    pub fn evidence(&self) -> &Evidence {
        &self.evidence
    }

    /// Whether `other` is this publisher or a restart of it: the instance, machine and boot IDs all match. The boot ID
    /// distinguishes cloned machines that share the other two.
    pub fn is_same(&self, other: &Self) -> bool {
        let of = |one: &Self| (one.id.clone(), one.evidence.boot_id.clone(), one.evidence.machine_id.clone());
        of(self) == of(other)
    }
}

/// A publisher's request for the lease on a node name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The node name to lease.
    pub node: NodeKey,
    /// The requesting publisher.
    pub instance: Instance,
    /// Whether to acquire the lease even if a live publisher holds it.
    pub take_over: bool,
    /// The name's latest epoch known to the caller, or 0 for none. If it is outdated, the request has no effect, so a
    /// delayed request cannot displace a newer publisher. `None` skips this check.
    pub after: Option<u64>,
}

/// The result of a registration: the epoch that this publisher alone uses for its pushes.
pub type Registered = Result<u64, NotRegistered>;

/// Why a registration failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotRegistered {
    /// Another publisher holds the lease. The message identifies it and gives the remedy.
    Held(String),
    /// [`Registration::after`] is outdated. Contains the name's latest epoch.
    Late(u64),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_instance_ids_and_host_names_are_rejected() {
        let with_host = |host: &str| Evidence { host: host.into(), ..Evidence::default() };
        assert!(Instance::new("a-1:2.3", with_host("db 1")).is_ok());
        for (id, host, part) in [
            ("", "", "is not a valid instance id"),
            ("a b", "", "\"a b\" is not a valid instance id"),
            (&"x".repeat(129), "", "1 to 128 characters"),
            ("a", "x\n", "remove the control characters"),
            ("a", &"x".repeat(257), "the host of instance a has 257 characters; the limit is 256"),
        ] {
            let error = Instance::new(id, with_host(host)).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }

    #[test]
    fn instance_matches_its_restart_but_not_a_cloned_machine() {
        let instance = |id: &str, boot: &str, host: &str| {
            let evidence =
                Evidence { host: host.into(), boot_id: boot.into(), machine_id: "m".into(), ip: String::new() };
            Instance::new(id, evidence).unwrap()
        };
        let first = instance("a", "b1", "h1");
        assert!(first.is_same(&instance("a", "b1", "renamed")));
        assert!(!first.is_same(&instance("a", "b2", "h1")), "another boot: it may be a copy of the machine");
        assert!(!first.is_same(&instance("b", "b1", "h1")));
    }
}
