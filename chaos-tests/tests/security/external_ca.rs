//! Tests of an external CA created with OpenSSL, with RSA keys, an intermediate CA and its own naming scheme.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, Setup, WAIT_TIMEOUT, binary, run, until};
use unum_chaos_tests::harness::host::skip_unless;
use unum_client::{Certificates, Client, Error};

const IDENTITIES: &str = r#"
"replica/{id}" = "dns:unum-{id}.corp.example"
"node/{type}/{id}" = "uri:spiffe://corp.example/{type}/{id}"
"user/{name}" = "email:{name}@corp.example"
"user/root" = "cn:Unum operators"
"#;

/// An external CA, stored in a directory.
struct ExternalCa(PathBuf);

impl ExternalCa {
    fn make(dir: PathBuf) -> anyhow::Result<Self> {
        std::fs::create_dir(&dir)?;
        let this = Self(dir);
        let authority = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign";
        this.openssl(
            &["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/O=Corp/CN=Corp Root", "-keyout"],
            "root.key",
            &["-out", "root.pem"],
        )?;
        this.sign("between", "/O=Corp/CN=Corp Issuing", authority, "root")?;
        Ok(this)
    }

    fn openssl(&self, args: &[&str], file: &str, more: &[&str]) -> anyhow::Result<()> {
        let file = self.0.join(file).display().to_string();
        let more = more
            .iter()
            .map(|arg| if arg.contains('.') { self.0.join(arg).display().to_string() } else { (*arg).to_owned() });
        let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).chain([file]).chain(more).collect();
        let done = run(Path::new("openssl"), &args.iter().map(String::as_str).collect::<Vec<_>>(), "")?;
        anyhow::ensure!(done.code == Some(0), "openssl {args:?}: {done:?}");
        Ok(())
    }

    fn sign(&self, name: &str, subject: &str, extensions: &str, by: &str) -> anyhow::Result<()> {
        let file = |end: &str| format!("{name}.{end}");
        std::fs::write(self.0.join(file("ext")), extensions)?;
        let request = ["req", "-newkey", "rsa:2048", "-nodes", "-subj", subject, "-keyout"];
        self.openssl(&request, &file("key"), &["-out", &file("csr")])?;
        let (authority, key) = (format!("{by}.pem"), format!("{by}.key"));
        let more = [
            "-CA",
            &authority,
            "-CAkey",
            &key,
            "-CAcreateserial",
            "-days",
            "30",
            "-extfile",
            &file("ext"),
            "-out",
            &file("pem"),
        ];
        self.openssl(&["x509", "-req", "-in"], &file("csr"), &more)
    }

    /// Issues certificates into `to`, replacing its contents.
    fn issue(&self, subject: &str, name: &str, to: &Path) -> anyhow::Result<Certificates> {
        let file = to.file_name().context("a directory")?.to_string_lossy().into_owned();
        let extensions = format!("extendedKeyUsage=clientAuth,serverAuth\nsubjectAltName={name}");
        self.sign(&file, subject, &extensions, "between")?;
        let read = |name: &str| std::fs::read_to_string(self.0.join(name));
        if to.exists() {
            std::fs::remove_dir_all(to)?;
        }
        std::fs::create_dir_all(to)?;
        std::fs::write(to.join("certificate.pem"), read(&format!("{file}.pem"))? + &read("between.pem")?)?;
        std::fs::write(to.join("key.pem"), read(&format!("{file}.key"))?)?;
        std::fs::write(to.join("replicas-authority.pem"), read("root.pem")?)?;
        std::fs::write(to.join("clients-authority.pem"), read("root.pem")?)?;
        std::fs::write(to.join("identities.toml"), IDENTITIES)?;
        Ok(Certificates::read(to)?)
    }
}

#[test]
#[ignore = "area tier"]
fn external_ca_defects_are_explained() -> anyhow::Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let temporary = tempfile::tempdir()?;
    let (company, dir) = (ExternalCa::make(temporary.path().join("company"))?, temporary.path().join("own"));
    assert_eq!(company.issue("/O=Corp", "DNS:unum-1.corp.example", &dir)?.defect(), None);
    for (name, extension) in [("web", "extendedKeyUsage=serverAuth"), ("ca", "basicConstraints=CA:TRUE")] {
        company.sign(name, "/O=Corp", &format!("{extension}\nsubjectAltName=DNS:unum-1.corp.example"), "root")?;
    }
    for (chain, key, expected) in [
        ("own", "own", "append the intermediate CAs"),
        ("between own", "own", "starts with a CA"),
        ("own between", "web", "do not match"),
        ("web", "web", "clientAuth"),
        ("ca", "ca", "CA:FALSE"),
    ] {
        let parts = chain.split(' ').map(|name| std::fs::read_to_string(company.0.join(format!("{name}.pem"))));
        std::fs::write(dir.join("certificate.pem"), parts.collect::<Result<String, _>>()?)?;
        std::fs::copy(company.0.join(format!("{key}.key")), dir.join("key.pem"))?;
        let why = Certificates::read(&dir).map_or_else(Some, |loaded| loaded.defect()).context(chain)?;
        assert!(why.to_string().contains(expected), "{chain}: {why}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn external_ca_certificates_map_to_identities() -> anyhow::Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(3, "") })?;
    let authority = cluster.authority.clone().expect("the cluster has a CA");
    let company = ExternalCa::make(cluster.dir().join("company"))?;
    for id in 1..=3 {
        let dir = authority.dir_of(&format!("replica/{id}"));
        company.issue("/O=Corp", &format!("DNS:unum-{id}.corp.example"), &dir)?;
    }
    company.issue("/O=Corp/CN=Unum operators", "DNS:bastion.corp.example", &authority.dir_of("user/root"))?;
    cluster.start_all().await?;
    let root = cluster.client_of_all()?;
    let client = |certificates: Certificates| -> anyhow::Result<Client> {
        Ok(Client::builder(cluster.endpoints()).timeout(WAIT_TIMEOUT).certificates(Some(certificates)).build()?)
    };

    let agent = company.issue("/O=Corp", "URI:spiffe://corp.example/test/a", &cluster.dir().join("agent"))?;
    let agent = client(agent)?;
    publisher(&agent, "a").push(counter(7)).await?;
    assert_eq!(read_counter(&root, "a").await?, 7);
    let refused = publisher(&agent, "b").push(counter(7)).await;
    assert!(matches!(refused, Err(Error::NotPermitted(_))), "{refused:?}");

    // Grants apply with certificate authentication, and with a password at any replica.
    root.query("CREATE USER ann").await?;
    root.query("CREATE USER bob IDENTIFIED BY 'correct horse'").await?;
    root.query("GRANT reader TO ann, bob").await?;
    let ann = client(company.issue("/O=Corp", "email:ann@corp.example", &cluster.dir().join("ann"))?)?;
    assert_eq!(read_counter(&ann, "a").await?, 7);
    let trusted_ca = Certificates::read_ca(&cluster.dir().join("ann"))?;
    let bob = Client::builder(cluster.endpoints()).timeout(WAIT_TIMEOUT).certificates(Some(trusted_ca));
    let bob = bob.password("bob", "correct horse").build()?;
    assert_eq!(read_counter(&bob, "a").await?, 7);

    // A rejected client can finish its request without a reset. Repeat, because a reset depends on timing.
    let (other, dir) = (ExternalCa::make(cluster.dir().join("other"))?, cluster.dir().join("eve"));
    other.issue("/O=Corp", "email:eve@corp.example", &dir)?;
    std::fs::copy(cluster.dir().join("ann/replicas-authority.pem"), dir.join("replicas-authority.pem"))?;
    for _ in 0..10 {
        let eve = Client::builder([&cluster.member(1).addr]).certificates(Some(Certificates::read(&dir)?));
        let error = eve.timeout(Duration::from_secs(2)).build()?.status().await.unwrap_err();
        assert!(error.to_string().contains("rejected the client certificate") && error.exit_code() == 5, "{error}");

        let socket = tokio::net::TcpStream::connect(&cluster.member(1).addr).await?;
        let mut stream = Certificates::read(&dir)?.connect(None, socket).await?;
        let error = stream.read_u8().await.unwrap_err().to_string();
        assert!(error.contains("fatal alert"), "{error}");
        for _ in 0..10 {
            stream.get_mut().0.write_all(b"request").await?;
        }
    }

    // A chain can still carry the expired predecessor of its intermediate CA.
    let expired = "-CA root.pem -CAkey root.key -days 0 -extfile between.ext -out expired.pem";
    company.openssl(&["x509", "-req", "-in"], "between.csr", &expired.split(' ').collect::<Vec<_>>())?;
    let (dir, read) = (cluster.dir().join("ann"), std::fs::read_to_string);
    std::fs::write(
        dir.join("certificate.pem"),
        read(dir.join("certificate.pem"))? + &read(company.0.join("expired.pem"))?,
    )?;
    let args = ["sql", "-e", "SELECT 1", "--endpoints", &cluster.member(1).addr, "--certs", &dir.to_string_lossy()];
    let done = run(&binary("unum")?, &args, "")?;
    assert_eq!(done.code, Some(0), "{done:?}");

    // A validly signed certificate must also match the replicas' identity rules. The client's own rules are irrelevant.
    let web = cluster.dir().join("web");
    let nobody = company.issue("/O=Corp", "DNS:www.corp.example", &web).unwrap_err().to_string();
    assert!(nobody.contains("no rule in identities.toml matches the certificate's names: dns:"), "{nobody}");
    std::fs::write(web.join("identities.toml"), IDENTITIES.to_owned() + "\"user/eve\" = \"dns:www.corp.example\"")?;
    let eve = client(Certificates::read(&web)?)?.with_timeout(Duration::from_secs(2));
    let refused = eve.query("SELECT 1").await;
    let is_out =
        matches!(refused, Err(Error::Unreachable { .. } | Error::Deadline { .. } | Error::OutcomeUnknown { .. }));
    assert!(is_out, "{refused:?}");
    // A certificate named "root" does not map to the root user.
    let root_by_name = company.issue("/O=Corp", "email:root@corp.example", &cluster.dir().join("called-root"));
    let error = root_by_name.unwrap_err().to_string();
    assert!(error.contains("cannot map to user root"), "{error}");

    root.query("REVOKE CERTIFICATES OF 'node/test/a'").await?;
    let mut revoked = publisher(&agent, "a");
    let is_out = async || matches!(revoked.push(counter(8)).await, Err(Error::NotPermitted(_))).then_some(());
    until("the revoked client loses access", is_out).await
}
