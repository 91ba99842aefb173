//! The mapping from certificates to identities.
//!
//! Certificates from the built-in CA contain their identity. For an external CA, `identities.toml` in the certificate
//! directory defines the mapping, and must be the same everywhere. Each rule pairs an identity with the certificate
//! names that match it:
//!
//! ```toml
//! "replica/{id}" = "dns:unum-{id}.corp.example"
//! "node/{type}/{id}" = "uri:spiffe://corp.example/{type}/{id}"
//! "user/root" = ["email:ann@corp.example", "cn:Unum's operators"]
//! ```

use std::collections::BTreeMap;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use x509_cert::der::Decode;
use x509_cert::der::asn1::{PrintableStringRef, Utf8StringRef};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::certificate::{Validity, fingerprint, holds, identity_of};
use crate::model::{AuthorityId, Identity, Invalid, ROOT, Who, quoted};
use crate::pki::issuer::BACKDATE;

/// The file that maps certificates from an external CA to identities.
pub const IDENTITIES_FILE: &str = "identities.toml";

/// The maximum number of a certificate's names to list in an error.
const SHOWN_MAX: usize = 8;

/// How a certificate is mapped to an identity.
#[derive(Debug, Clone)]
pub enum IdentityMap {
    /// The built-in CA: the identity is the certificate's single URI name.
    Own,
    /// An external CA: rules map the certificate's names to an identity.
    Rules(Vec<Rule>, AuthorityId),
}

/// A rule that maps matching certificate names to an identity.
#[derive(Debug, Clone)]
pub struct Rule {
    who: Template,
    kind: Kind,
    name: Template,
}

/// The type of certificate name that a rule matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Uri,
    Dns,
    Email,
    CommonName,
}

const KINDS: [(&str, Kind); 4] =
    [("uri", Kind::Uri), ("dns", Kind::Dns), ("email", Kind::Email), ("cn", Kind::CommonName)];

/// The identity and issue time of one certificate in a peer's chain, used for revocation checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresentedCertificate {
    /// The certificate's owner.
    pub who: Who,
    /// The issue time by the issuer's clock, in microseconds since the Unix epoch.
    pub made_at_us: i64,
}

impl IdentityMap {
    /// Loads the mapping from a certificate directory. Without an identities file, the built-in CA is assumed.
    ///
    /// # Errors
    /// If the file cannot be read or has an invalid rule.
    pub(super) fn in_dir(dir: &Path, authority: &CertificateDer<'_>) -> Result<Self, Invalid> {
        let path = dir.join(IDENTITIES_FILE);
        let text = match crate::text::read_file(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Self::Own),
            Err(error) => return Err(Invalid::new(format!("{}: {error}", path.display()), "make it readable")),
        };
        let rules =
            rules(&text).map_err(|wrong| Invalid::new(format!("{}: {}", path.display(), wrong.what), wrong.remedy))?;
        let [a, b, c, d, e, f, g, h, ..] = fingerprint(authority);
        Ok(Self::Rules(rules, AuthorityId::from(u64::from_be_bytes([a, b, c, d, e, f, g, h]))))
    }

    /// Returns the identity that a certificate maps to.
    ///
    /// # Errors
    /// If the certificate cannot be parsed or does not map to exactly one identity.
    pub fn identity_of(&self, certificate: &CertificateDer<'_>) -> Result<Identity, Invalid> {
        if matches!(self, Self::Own) {
            return identity_of(certificate);
        }
        self.by_names(&names_of(certificate)?)
    }

    fn by_names(&self, names: &[(Kind, String)]) -> Result<Identity, Invalid> {
        let Self::Rules(rules, authority) = self else {
            return Err(Invalid::new("no identity mapping rules are defined", format!("create {IDENTITIES_FILE}")));
        };
        // Exact rules take precedence over rules with placeholders.
        let mut found = found(rules.iter().filter(|rule| !rule.has_placeholders()), names)?;
        if found.is_empty() {
            found = self::found(rules.iter().filter(|rule| rule.has_placeholders()), names)?;
        }
        match (found.pop(), found.pop()) {
            (Some(who), None) => Ok(Identity { authority: *authority, who }),
            (Some(one), Some(other)) => Err(Invalid::new(
                format!("{IDENTITIES_FILE} maps the certificate to both {one} and {other}"),
                "change the rules so that only one matches",
            )),
            (None, _) => {
                let names =
                    names.iter().take(SHOWN_MAX).map(|(kind, name)| format!("{}:{}", kind.name(), quoted(name)));
                let names = names.collect::<Vec<_>>().join(", ");
                Err(Invalid::new(
                    format!("no rule in {IDENTITIES_FILE} matches the certificate's names: {names}"),
                    "add a rule, or use a certificate whose name identifies only its owner and matches a rule",
                ))
            }
        }
    }

    /// Returns the identities in a chain: the owner, then any signing replicas. Revoking any of them invalidates the
    /// chain.
    ///
    /// # Errors
    /// See [`IdentityMap::identity_of`].
    pub fn shown(&self, chain: &[CertificateDer<'_>]) -> Result<Vec<PresentedCertificate>, Invalid> {
        self.with_identity(chain).iter().map(|certificate| self.one(certificate)).collect()
    }

    /// The validity period of a chain; `None` if it is empty. External intermediate CAs are left to the TLS handshake,
    /// because a chain can contain expired ones that verification does not use.
    ///
    /// # Errors
    /// When a certificate cannot be parsed.
    pub fn validity(&self, chain: &[CertificateDer<'_>]) -> Result<Option<Validity>, Invalid> {
        Validity::of_chain(self.with_identity(chain))
    }

    /// The certificates of a chain that carry an identity. External intermediate CAs have none.
    fn with_identity<'a, 'b>(&self, chain: &'a [CertificateDer<'b>]) -> &'a [CertificateDer<'b>] {
        if matches!(self, Self::Own) { chain } else { chain.get(..1).unwrap_or_default() }
    }

    /// Returns the identities in a server's chain, skipping certificates that have none, such as the CA's.
    pub(super) fn named(&self, chain: &[CertificateDer<'_>]) -> Vec<PresentedCertificate> {
        chain.iter().filter_map(|certificate| self.one(certificate).ok()).collect()
    }

    fn one(&self, certificate: &CertificateDer<'_>) -> Result<PresentedCertificate, Invalid> {
        let (from, _) = holds(certificate)?;
        // Add `BACKDATE` only for the built-in CA. An external CA might not backdate its certificates, so the computed
        // issue time could be in the future and escape a revocation made now.
        let made_at = if matches!(self, Self::Own) { from + BACKDATE } else { from };
        let made_at_us = i64::try_from(made_at.as_micros()).unwrap_or(i64::MAX);
        Ok(PresentedCertificate { who: self.identity_of(certificate)?.who, made_at_us })
    }

    /// Whether two identities match. The ID of an external CA is ignored, so that the CA can be replaced.
    pub(super) fn are_same(&self, one: Option<&Identity>, other: Option<&Identity>) -> bool {
        match self {
            Self::Own => one == other,
            Self::Rules(..) => one.map(|one| &one.who) == other.map(|other| &other.who),
        }
    }

    /// Whether an intermediate CA may sign the certificate of `who`.
    pub(super) fn may_be_signed_for(&self, who: &Who) -> bool {
        // With the built-in CA, the intermediates are replicas, which may certify nodes and replicas but not users.
        matches!(self, Self::Rules(..)) || !matches!(who, Who::User(_))
    }
}

/// Returns the distinct identities to which `rules` map any of `names`.
fn found<'a>(rules: impl Iterator<Item = &'a Rule>, names: &[(Kind, String)]) -> Result<Vec<Who>, Invalid> {
    let mut found = Vec::new();
    for rule in rules {
        for (_, name) in names.iter().filter(|(kind, _)| *kind == rule.kind) {
            let Some(who) = rule.who(name) else { continue };
            let who = who.map_err(|wrong| Invalid::new(format!("{}: {wrong}", quoted(name)), "check the rule"))?;
            if !found.contains(&who) {
                found.push(who);
            }
        }
    }
    Ok(found)
}

impl Kind {
    fn name(self) -> &'static str {
        KINDS.iter().find(|(_, kind)| *kind == self).map_or("", |(name, _)| name)
    }
}

impl Rule {
    fn new(who: &str, name: &str) -> Result<Self, Invalid> {
        let wrong = |what: String| Invalid::new(format!("{} = {}: {what}", quoted(who), quoted(name)), REMEDY);
        let (kind, name) = name.split_once(':').ok_or_else(|| wrong("the name has no type prefix".into()))?;
        let kind = KINDS.iter().find(|(known, _)| *known == kind).map(|(_, kind)| *kind);
        let kind = kind.ok_or_else(|| wrong("unknown name type".into()))?;
        let rule = Self {
            who: Template::parse(who).map_err(&wrong)?,
            kind,
            // DNS names are case-insensitive.
            name: Template::parse(&if kind == Kind::Dns { name.to_ascii_lowercase() } else { name.to_owned() })
                .map_err(&wrong)?,
        };
        if let Some(unknown) =
            rule.who.placeholders().find(|place| !rule.name.placeholders().any(|known| known == *place))
        {
            return Err(wrong(format!("placeholder {{{unknown}}} does not appear in the name")));
        }
        // Check that the template yields a valid identity when filled with sample values.
        let example = rule.who.filled(&rule.who.placeholders().map(|place| (place, "1")).collect());
        example.parse::<Who>().map_err(|invalid| wrong(invalid.what))?;
        Ok(rule)
    }

    /// Whether the rule has placeholders.
    fn has_placeholders(&self) -> bool {
        self.name.placeholders().next().is_some()
    }

    /// Maps a certificate name to an identity. Returns `None` if the rule does not match.
    fn who(&self, name: &str) -> Option<Result<Who, Invalid>> {
        let name = if self.kind == Kind::Dns { name.to_ascii_lowercase() } else { name.to_owned() };
        let places = self.name.matched(&name)?;
        let who = self.who.filled(&places).parse::<Who>();
        Some(who.and_then(|who| match &who {
            // Root has all privileges, so it must not be matched by accident.
            Who::User(user) if user.as_str() == ROOT && !places.is_empty() => Err(Invalid::new(
                "a rule with placeholders cannot map to user root",
                "add a separate rule for user/root",
            )),
            _ => Ok(who),
        }))
    }
}

const REMEDY: &str = "use \"replica/ID\", \"node/TYPE/ID\" or \"user/NAME\" = \"uri:…\", \"dns:…\", \
     \"email:…\" or \"cn:…\", with the same {placeholders} on both sides";

fn rules(text: &str) -> Result<Vec<Rule>, Invalid> {
    #[derive(serde::Deserialize)]
    #[serde(untagged)]
    enum Names {
        One(String),
        Several(Vec<String>),
    }
    let read: BTreeMap<String, Names> =
        toml::from_str(text).map_err(|e| Invalid::new(e.message().to_owned(), REMEDY))?;
    let rules = read.iter().flat_map(|(who, names)| {
        let names = match names {
            Names::One(name) => std::slice::from_ref(name),
            Names::Several(names) => names,
        };
        names.iter().map(move |name| Rule::new(who, name))
    });
    rules.collect()
}

/// A pattern with placeholders, such as `unum-{id}.corp.example`.
#[derive(Debug, Clone)]
struct Template(Vec<Piece>);

#[derive(Debug, Clone)]
enum Piece {
    Text(String),
    Place(String),
}

impl Template {
    fn parse(text: &str) -> Result<Self, String> {
        let mut pieces = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            let (place, after) = after.split_once('}').ok_or("unclosed { in pattern")?;
            if before.is_empty() && matches!(pieces.last(), Some(Piece::Place(_))) {
                return Err("adjacent placeholders need a separator".to_owned());
            }
            if place.is_empty() || !place.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') {
                return Err(format!("{{{place}}} is not a valid placeholder name"));
            }
            pieces.extend([Piece::Text(before.to_owned()), Piece::Place(place.to_owned())]);
            rest = after;
        }
        pieces.push(Piece::Text(rest.to_owned()));
        Ok(Self(pieces))
    }

    fn placeholders(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|piece| match piece {
            Piece::Place(name) => Some(name.as_str()),
            Piece::Text(_) => None,
        })
    }

    /// Returns each placeholder's value if `text` matches. A value ends at a slash or at the pattern's next literal
    /// character.
    fn matched<'a>(&'a self, text: &'a str) -> Option<BTreeMap<&'a str, &'a str>> {
        let (mut places, mut rest) = (BTreeMap::new(), text);
        for (position, piece) in self.0.iter().enumerate() {
            match piece {
                Piece::Text(text) => rest = rest.strip_prefix(text.as_str())?,
                Piece::Place(name) => {
                    let next = match self.0.get(position + 1) {
                        Some(Piece::Text(text)) => text.chars().next(),
                        _ => None,
                    };
                    let end = rest.find(|c| c == '/' || Some(c) == next).unwrap_or(rest.len());
                    let (found, after) = rest.split_at(end);
                    // A repeated placeholder must match the same text each time.
                    if found.is_empty() || places.insert(name.as_str(), found).is_some_and(|before| before != found) {
                        return None;
                    }
                    rest = after;
                }
            }
        }
        rest.is_empty().then_some(places)
    }

    fn filled(&self, places: &BTreeMap<&str, &str>) -> String {
        let piece = |piece: &Piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Place(name) => places.get(name.as_str()).copied().unwrap_or_default().to_owned(),
        };
        self.0.iter().map(piece).collect()
    }
}

/// Returns the certificate's URI, DNS, email and common names.
fn names_of(certificate: &CertificateDer<'_>) -> Result<Vec<(Kind, String)>, Invalid> {
    let to_error = |e: x509_cert::der::Error| {
        Invalid::new(format!("the certificate cannot be read: {e}"), "issue a new certificate")
    };
    let read = x509_cert::Certificate::from_der(certificate).map_err(to_error)?.tbs_certificate;
    let alternative = read.get::<SubjectAltName>().map_err(to_error)?.map_or_else(Vec::new, |(_, names)| names.0);
    let mut names: Vec<(Kind, String)> = alternative
        .into_iter()
        .filter_map(|name| match name {
            GeneralName::UniformResourceIdentifier(uri) => Some((Kind::Uri, uri.to_string())),
            GeneralName::DnsName(host) => Some((Kind::Dns, host.to_string())),
            GeneralName::Rfc822Name(address) => Some((Kind::Email, address.to_string())),
            _ => None,
        })
        .collect();
    for part in read.subject.0.iter().flat_map(|parts| parts.0.iter()) {
        if part.oid == x509_cert::der::oid::db::rfc4519::CN {
            let text = part.value.decode_as::<Utf8StringRef<'_>>().map(|text| text.as_str().to_owned());
            let text =
                text.or_else(|_| part.value.decode_as::<PrintableStringRef<'_>>().map(|text| text.as_str().to_owned()));
            names.extend(text.ok().map(|text| (Kind::CommonName, text)));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Maps a certificate with these names to an identity or an error message.
    fn whose(rules_of: &str, names: &[(Kind, &str)]) -> Result<String, String> {
        let naming = IdentityMap::Rules(rules(rules_of).unwrap(), 7.into());
        let names: Vec<_> = names.iter().map(|(kind, name)| (*kind, (*name).to_owned())).collect();
        naming.by_names(&names).map(|identity| identity.who.to_string()).map_err(|invalid| invalid.to_string())
    }

    #[test]
    fn rules_map_whole_certificate_names_to_one_identity() {
        let rules = r#"
            "replica/{id}" = "dns:unum-{id}.corp.example"
            "node/{type}/{id}" = "uri:spiffe://corp.example/{type}/{id}"
            "user/{name}" = ["email:{name}@corp.example", "cn:{name}"]
            "user/root" = "cn:Unum's operators"
        "#;
        for (kind, name, expected) in [
            (Kind::Dns, "unum-1.corp.example", Some("replica/1")),
            (Kind::Dns, "UNUM-1.corp.Example", Some("replica/1")),
            (Kind::Dns, "unum-1.corp.example.evil", None),
            (Kind::Dns, "x.unum-1.corp.example", None),
            (Kind::Dns, "unum-1.2.corp.example", None),
            (Kind::Uri, "spiffe://corp.example/tikv/basic-tikv-0.peer", Some("node/tikv/basic-tikv-0.peer")),
            (Kind::Uri, "spiffe://corp.example/tikv/a/b", None),
            (Kind::Uri, "spiffe://corp.example/tikv/", None),
            (Kind::Email, "ann@corp.example", Some("user/ann")),
            (Kind::Email, "ann@corp.example@evil", None),
            (Kind::Email, "ann@evil@corp.example", None),
        ] {
            let found = whose(rules, &[(kind, name)]);
            assert_eq!(found.as_deref().ok(), expected, "{name}: {found:?}");
        }
        assert!(whose(rules, &[(Kind::Dns, "unum-*.corp.example")]).is_err());
        // A placeholder cannot yield root. An exact rule can, even if another name matches a placeholder rule.
        let called_so = whose(rules, &[(Kind::Email, "root@corp.example")]);
        assert!(called_so.unwrap_err().contains("cannot map to user root"));
        let operator = [(Kind::CommonName, "Unum's operators"), (Kind::Email, "ann@corp.example")];
        assert_eq!(whose(rules, &operator), Ok("user/root".to_owned()));
        let both = whose(rules, &[(Kind::Dns, "unum-1.corp.example"), (Kind::Email, "ann@corp.example")]);
        assert!(both.unwrap_err().contains("both"));
    }

    #[test]
    fn invalid_rule_error_gives_the_cause() {
        for (text, why) in [
            (r#""replica/1" = "unum-1""#, "has no type prefix"),
            (r#""replica/1" = "ip:10.0.0.1""#, "unknown name type"),
            (r#""replica/{id}" = "dns:unum""#, "{id} does not appear in the name"),
            (r#""replika/1" = "dns:unum""#, "is not a valid identity"),
            (r#""node/{type}/{id}" = "dns:{type}{id}""#, "adjacent placeholders"),
            (r#""user/{a" = "cn:{a}""#, "unclosed {"),
            (r#""user/a" = 7"#, "did not match"),
        ] {
            let wrong = rules(text).unwrap_err().to_string();
            assert!(wrong.contains(why), "{text}: {wrong}");
        }
    }
}
