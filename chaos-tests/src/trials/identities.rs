//! Certificate trial: issuance, renewal, rotation and revocation during a leader crash, under load.

use std::time::{Duration, Instant};

use anyhow::Context;
use unum_client::{CertificateRequest, Certificates, Client, EnrollmentScope, EnrolmentToken, Error, NodeKey};

use super::trial::{Trial, case};
use crate::counter::{counter, publisher};
use crate::harness::cluster::{Authority, Cluster, Setup, WAIT_TIMEOUT, until};
use crate::harness::host::print_line;
use crate::load::Load;

pub(super) const TRIAL: Trial = Trial {
    name: "identities",
    about: "certificate enrollment, renewal and revocation during failovers under load",
    cases: &[
        case!(Area 180 certificate_rotation_during_failover_fails_no_push),
        case!(Manual 1200 certificate_rotation_survives_40_failovers),
    ],
};

/// A valid placeholder public key: the base point of P-256.
const PUBLIC_KEY: [u8; 65] = {
    let (x, y) = (
        0x6b17_d1f2_e12c_4247_f8bc_e6e5_63a4_40f2_u128.to_be_bytes(),
        0x4fe3_42e2_fe1a_7f9b_8ee7_eb4a_7c0f_9e16_u128.to_be_bytes(),
    );
    let (x_end, y_end) = (
        0x7703_7d81_2deb_33a0_f4a1_3945_d898_c296_u128.to_be_bytes(),
        0x2bce_3357_6b31_5ece_cbb6_4068_37bf_51f5_u128.to_be_bytes(),
    );
    let mut key = [4; 65];
    let mut at = 0;
    while at < 16 {
        (key[1 + at], key[17 + at]) = (x[at], x_end[at]);
        (key[33 + at], key[49 + at]) = (y[at], y_end[at]);
        at += 1;
    }
    key
};

async fn certificate_rotation_during_failover_fails_no_push(_: u64) -> anyhow::Result<()> {
    rotate_certificates(2).await
}

async fn certificate_rotation_survives_40_failovers(_: u64) -> anyhow::Result<()> {
    rotate_certificates(40).await
}

async fn rotate_certificates(rounds: u64) -> anyhow::Result<()> {
    let setup = Setup { certificates: true, encrypted: true, ..Setup::plain(3, "") };
    let mut cluster = Cluster::prepare_with(setup)?;
    cluster.start_all().await?;
    let authority = cluster.authority.clone().context("the cluster has no CA")?;
    let root = cluster.client_of_all()?;
    let load = Load::start_spread(&cluster, 8, 8).await?;
    let mut longest = Duration::ZERO;
    for round in 0..rounds {
        let leader = cluster.leader(1 + round % 3).await?;
        let changes = Changes { authority: &authority, root: &root, endpoints: cluster.endpoints(), round };
        let victim = changes.client_of(&format!("node/test/victim_{round}"))?;
        publisher(&victim, &format!("victim_{round}")).push(counter(1)).await?;
        for id in 1..=3 {
            authority.issue(&format!("replica/{id}"))?;
        }
        cluster.kill(leader)?;
        for id in (1..=3).filter(|id| *id != leader) {
            cluster.signal(id, "HUP")?;
        }
        let cut_off = tokio::try_join!(changes.enroll(), changes.renew(), changes.revoke(&victim))?.2;
        longest = longest.max(cut_off);
        cluster.spawn(leader)?;
        cluster.wait_until_answers(leader).await?;
    }
    let tally = load.stop().await?;
    for id in 1..=3 {
        tally.check(&cluster.client(id)?).await?;
    }
    print_line(&format!(
        "{rounds} leaders died while certificates were made, renewed, replaced and revoked: {} pushes and {} reads, none failed; the \
         longest push took {:?}; who was revoked was cut off after {longest:?} at most",
        tally.pushes, tally.reads, tally.longest_push
    ));
    Ok(())
}

/// The certificate operations of one round.
struct Changes<'a> {
    authority: &'a Authority,
    root: &'a Client,
    endpoints: Vec<String>,
    round: u64,
}

impl Changes<'_> {
    fn client_of(&self, who: &str) -> anyhow::Result<Client> {
        let certificates = self.authority.certificates(who)?;
        Ok(Client::builder(self.endpoints.clone()).timeout(WAIT_TIMEOUT).certificates(Some(certificates)).build()?)
    }

    /// Enrolls an agent with a single-use token, and checks that a second use fails.
    async fn enroll(&self) -> anyhow::Result<()> {
        let whom = EnrollmentScope::OfType("test".parse()?);
        let token = self.root.create_enrolment_token(&whom, Duration::from_secs(60), 1).await?;
        let token: EnrolmentToken = token.parse()?;
        let newcomer = Certificates::of_newcomer(token.authority)?;
        let client =
            Client::builder(self.endpoints.clone()).timeout(WAIT_TIMEOUT).certificates(Some(newcomer)).build()?;
        let of = |name: &str| -> anyhow::Result<_> {
            let node = NodeKey::parse("test", &format!("{name}_{}", self.round))?;
            Ok(CertificateRequest::of_node(node, &PUBLIC_KEY))
        };
        let made = client.enroll(token.secret, of("new")?).await?;
        anyhow::ensure!(made.certificates.contains("BEGIN CERTIFICATE"), "{made:?}");
        let again = client.enroll(token.secret, of("other")?).await;
        // A rejection after an unanswered attempt is reported as an unknown outcome.
        let is_refused = matches!(again, Err(Error::Refused(_) | Error::OutcomeUnknown { .. }));
        anyhow::ensure!(is_refused, "a single-use token was not rejected on reuse: {again:?}");
        Ok(())
    }

    /// Renews an agent's certificate.
    async fn renew(&self) -> anyhow::Result<()> {
        let made = self.client_of("node/test/a")?.renew(&PUBLIC_KEY).await?;
        anyhow::ensure!(made.certificates.contains("BEGIN CERTIFICATE"), "{made:?}");
        Ok(())
    }

    /// Revokes a client's certificate and returns how long it took to lose access.
    async fn revoke(&self, victim: &Client) -> anyhow::Result<Duration> {
        let name = format!("victim_{}", self.round);
        self.root.query(&format!("REVOKE CERTIFICATES OF 'node/test/{name}'")).await?;
        let revoked = Instant::now();
        let mut publisher = publisher(victim, &name);
        let cut_off = async || matches!(publisher.push(counter(2)).await, Err(Error::NotPermitted(_))).then_some(());
        until("the revoked client loses access", cut_off).await?;
        Ok(revoked.elapsed())
    }
}
