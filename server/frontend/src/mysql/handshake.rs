//! The MySQL connection handshake: capability negotiation and authentication.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use mysql_common::constants::{CapabilityFlags, StatusFlags};
use mysql_common::io::ParseBuf;
use mysql_common::misc::raw::RawBytes;
use mysql_common::misc::raw::bytes::{BytesRepr, NullBytes, U8Bytes};
use mysql_common::packets::{AuthSwitchRequest, HandshakePacket, HandshakeResponse, SslRequest};
use mysql_common::proto::{MyDeserialize, MySerialize};
use rand::Rng;
use unum_proto::model::limits::DESCRIPTION_CHARS_MAX;
use unum_proto::model::{Principal, Who};
use unum_proto::pki::tls::Certificates;
use unum_service::auth::login::{LogInError, LogInService, NATIVE, SHA2};
use unum_service::auth::mysql_scramble::{SALT_BYTES, Scramble};

use super::error::Failure;
use super::wire::{ConnectionError, Wire};
use crate::revocations::Revocations;

/// Timeout for the handshake and authentication.
pub(super) const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The server's capabilities. `CLIENT_QUERY_ATTRIBUTES` is omitted because it breaks MariaDB clients.
const OWN: CapabilityFlags = CapabilityFlags::CLIENT_LONG_PASSWORD
    .union(CapabilityFlags::CLIENT_FOUND_ROWS)
    .union(CapabilityFlags::CLIENT_LONG_FLAG)
    .union(CapabilityFlags::CLIENT_CONNECT_WITH_DB)
    .union(CapabilityFlags::CLIENT_COMPRESS)
    .union(CapabilityFlags::CLIENT_ZSTD_COMPRESSION_ALGORITHM)
    .union(CapabilityFlags::CLIENT_PROTOCOL_41)
    .union(CapabilityFlags::CLIENT_INTERACTIVE)
    .union(CapabilityFlags::CLIENT_TRANSACTIONS)
    .union(CapabilityFlags::CLIENT_SECURE_CONNECTION)
    .union(CapabilityFlags::CLIENT_MULTI_STATEMENTS)
    .union(CapabilityFlags::CLIENT_MULTI_RESULTS)
    .union(CapabilityFlags::CLIENT_PS_MULTI_RESULTS)
    .union(CapabilityFlags::CLIENT_PLUGIN_AUTH)
    .union(CapabilityFlags::CLIENT_CONNECT_ATTRS)
    .union(CapabilityFlags::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA)
    .union(CapabilityFlags::CLIENT_DEPRECATE_EOF);

/// `utf8mb4_general_ci`: all text is UTF-8.
const CHARACTERS: u8 = 45;

/// The `caching_sha2_password` reply for successful fast authentication.
const FAST_AUTH_SUCCESS: [u8; 2] = [1, 3];
/// The `caching_sha2_password` request for full authentication.
const FULL_AUTH_REQUIRED: [u8; 2] = [1, 4];

/// A client that has completed the handshake.
#[derive(Debug)]
pub(crate) struct AuthenticatedClient {
    /// The user name that the client supplied.
    pub user: String,
    /// The authenticated identity.
    pub who: Principal,
    /// The requested default schema.
    pub schema: Option<String>,
}

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refused {
    /// A transport or protocol failure.
    #[error(transparent)]
    Broken(#[from] ConnectionError),
    /// A rejection to send to the client.
    #[error("refused")]
    Told(Failure),
}

impl From<LogInError> for Refused {
    fn from(error: LogInError) -> Self {
        Self::Told(error.into())
    }
}

/// Authenticates MySQL clients.
#[derive(Debug, Clone)]
pub struct Authenticator {
    /// The server's TLS certificates.
    pub certificates: Option<Certificates>,
    /// Revoked certificates.
    pub revocations: Revocations,
    /// Password authentication.
    pub log_ins: LogInService,
}

/// A client's unverified credentials.
struct Claim<'a> {
    user: &'a str,
    plugin: &'a [u8],
    answer: &'a [u8],
}

fn parsed<'a, T: MyDeserialize<'a>>(packet: &'a [u8], context: T::Ctx) -> Result<T, ConnectionError> {
    ParseBuf(packet).parse(context).map_err(|error| ConnectionError::Malformed(error.to_string()))
}

/// Takes the next bytes of a packet.
fn take<'a, T: BytesRepr<Ctx = ()>>(packet: &mut &'a [u8]) -> Result<Cow<'a, [u8]>, ConnectionError> {
    let mut rest = ParseBuf(packet);
    let taken = rest.parse::<RawBytes<'a, T>>(()).map_err(|error| ConnectionError::Malformed(error.to_string()))?;
    *packet = rest.0;
    Ok(taken.0)
}

/// Decodes a user name, with the same length limit as other protocols.
fn name(bytes: &[u8]) -> Result<String, ConnectionError> {
    let name = text(bytes)?;
    match name.chars().count() {
        ..=DESCRIPTION_CHARS_MAX => Ok(name),
        chars => Err(ConnectionError::Malformed(format!(
            "the user name has {chars} characters; the limit is {DESCRIPTION_CHARS_MAX}"
        ))),
    }
}

fn text(bytes: &[u8]) -> Result<String, ConnectionError> {
    std::str::from_utf8(bytes)
        .map(str::to_owned)
        .map_err(|_| ConnectionError::Malformed("a name is not valid UTF-8".to_owned()))
}

fn salt() -> [u8; SALT_BYTES] {
    // Clients expect no NUL or dollar sign in the salt.
    std::array::from_fn(|_| rand::rng().random_range(b'0'..=b'z'))
}

/// The server's challenge and the client's first packet.
#[derive(Debug)]
pub(crate) struct Hello {
    salt: [u8; SALT_BYTES],
    /// The client's handshake response or TLS request.
    packet: Vec<u8>,
}

impl Hello {
    /// Whether the client requested a TLS upgrade.
    pub(crate) fn wants_tls(&self) -> bool {
        // A TLS request is a truncated handshake response.
        self.packet.len() == SslRequest::SIZE.unwrap_or_default()
    }

    /// Replaces the TLS request with the handshake response that followed it.
    pub(crate) fn again(self, packet: Vec<u8>) -> Self {
        Self { packet, ..self }
    }
}

impl Authenticator {
    /// Sends the greeting for connection `id` and reads the client's first packet.
    pub(crate) async fn greet(&self, wire: &mut Wire, id: u32) -> Result<Hello, ConnectionError> {
        let salt = salt();
        let own = if self.certificates.is_some() { OWN | CapabilityFlags::CLIENT_SSL } else { OWN };
        let method = if self.log_ins.is_needed() { SHA2 } else { NATIVE };
        let (first, second) = salt.split_at(8);
        let greeting = HandshakePacket::new(
            10,
            unum_sql::version().into_bytes(),
            id,
            first.try_into().unwrap_or_default(),
            Some([second, &[0]].concat()),
            own,
            CHARACTERS,
            StatusFlags::SERVER_STATUS_AUTOCOMMIT,
            Some([method.as_bytes(), &[0]].concat()),
        );
        let mut packet = Vec::new();
        greeting.serialize(&mut packet);
        wire.put(&packet);
        wire.flush().await?;
        Ok(Hello { salt, packet: wire.read_greeting().await? })
    }

    /// Authenticates a client and negotiates capabilities. `shown` is its certificate's identity, if any.
    pub(crate) async fn admit(
        &self,
        wire: &mut Wire,
        hello: &Hello,
        (host, shown): (IpAddr, Option<Principal>),
    ) -> Result<(AuthenticatedClient, CapabilityFlags), Refused> {
        let said: HandshakeResponse<'_> = parsed(&hello.packet, ())?;
        let both = said.capabilities() & (OWN | CapabilityFlags::CLIENT_SSL);
        if !both.contains(CapabilityFlags::CLIENT_PROTOCOL_41) {
            return Err(ConnectionError::Malformed(
                "client protocols older than MySQL 4.1 are not supported".to_owned(),
            )
            .into());
        }
        let schema = said.db_name().filter(|name| !name.is_empty()).map(text).transpose()?;
        let user = name(said.user())?;
        let plugin = said.auth_plugin().map_or(NATIVE.as_bytes(), |plugin| plugin.as_bytes());
        let claim = Claim { user: &user, plugin, answer: said.scramble_buf() };
        let who = self.known(wire, &hello.salt, claim, (host, shown)).await?;
        Ok((AuthenticatedClient { user, who, schema }, both))
    }

    /// Authenticates a `COM_CHANGE_USER` request.
    pub(crate) async fn admit_other(
        &self,
        wire: &mut Wire,
        mut said: &[u8],
        (host, shown): (IpAddr, Option<Principal>),
    ) -> Result<AuthenticatedClient, Refused> {
        let user = name(&take::<NullBytes>(&mut said)?)?;
        let answer = take::<U8Bytes>(&mut said)?;
        let schema = text(&take::<NullBytes>(&mut said)?)?;
        // Use a new salt, so that an earlier response cannot be replayed.
        let claim = Claim { user: &user, plugin: b"", answer: &answer };
        let who = self.known(wire, &salt(), claim, (host, shown)).await?;
        Ok(AuthenticatedClient { user, who, schema: Some(schema).filter(|schema| !schema.is_empty()) })
    }

    async fn known(
        &self,
        wire: &mut Wire,
        salt: &[u8; SALT_BYTES],
        claim: Claim<'_>,
        (host, shown): (IpAddr, Option<Principal>),
    ) -> Result<Principal, Refused> {
        let Claim { user, plugin, answer } = claim;
        if !self.log_ins.is_needed() {
            // Reject a password rather than let the client assume that it was verified.
            return match answer.is_empty() {
                true => Ok(Principal::Anybody),
                false => Err(Refused::Told(Failure::denied(user, host, LogInError::NotNeeded))),
            };
        }
        if !wire.is_secured() && !host.is_loopback() {
            return Err(Refused::Told(Failure::insecure()));
        }
        match shown {
            Some(Principal::Known(Who::User(name))) if name.as_str() == user => {
                return Ok(Principal::Known(Who::User(name)));
            }
            _ => {}
        }
        let address = host.to_string();
        let method = self.log_ins.method(user).await?;
        let other;
        let answer = match plugin == method.as_bytes() {
            true => answer,
            false => {
                let mut packet = Vec::new();
                AuthSwitchRequest::new(method.as_bytes(), [salt.as_slice(), &[0]].concat()).serialize(&mut packet);
                wire.put(&packet);
                wire.flush().await?;
                other = wire.read().await?.ok_or(ConnectionError::OutOfOrder)?;
                &other
            }
        };
        if answer.is_empty() || answer == [0] {
            return Err(Refused::Told(Failure::denied(
                user,
                host,
                "no password was sent; pass -u NAME -p and type it at the prompt (a word after -p and a space is read \
                 as a database), or use this user's client certificate. Users come from CREATE USER or \
                 `unum init --admin`",
            )));
        }
        let scramble = Scramble { salt, answer };
        let denied = |error: LogInError| match error {
            LogInError::Wrong => Refused::Told(Failure::denied(user, host, error)),
            other => other.into(),
        };
        if let Some(who) = self.log_ins.log_in_scrambled(user, scramble, &address).await.map_err(denied)? {
            if method == SHA2 {
                wire.put(&FAST_AUTH_SUCCESS);
            }
            return Ok(who);
        }
        if !wire.is_secured() {
            return Err(Refused::Told(Failure::insecure()));
        }
        wire.put(&FULL_AUTH_REQUIRED);
        wire.flush().await?;
        let said = wire.read().await?.ok_or(ConnectionError::OutOfOrder)?;
        let password = text(said.strip_suffix(&[0]).unwrap_or(&said))?;
        self.log_ins.log_in_here(user, password, &address).await.map_err(denied)
    }
}
