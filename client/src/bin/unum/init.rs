//! `unum init`: bootstraps a cluster, and optionally creates its first user with a password.

use clap::Args;
use unum_proto::model::{ROOT, UserName};
use unum_sdk::{Client, ClusterId, Error};

use crate::connection::password_from_environment;
use crate::{Connection, output, print, setup};

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Also create this user with the admin role, for logging in to the console. The password is read from
    /// UNUM_PASSWORD or prompted for.
    #[arg(long, value_name = "NAME", conflicts_with = "user")]
    admin: Option<UserName>,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(InitArgs { admin, connection }: InitArgs) -> Result<(), Error> {
    let client = connection.builder()?.build()?;
    let Some(admin) = admin else {
        print(&client.init().await?)?;
        if connection.certs.is_some() {
            output::note("the console has no default login; to create one, repeat this command with --admin dba");
        }
        return Ok(());
    };
    if connection.certs.is_none() {
        let why = "--admin needs a cluster with authentication; use the profile from `unum setup`, or omit --admin";
        return Err(Error::Refused(why.into()));
    }
    if [ROOT, "admin"].contains(&admin.as_str()) {
        return Err(Error::Refused(format!("the name {admin} is built in; choose another, such as --admin dba")));
    }
    let password = new_password(&admin)?.replace('\\', "\\\\").replace('\'', "''");
    if password.is_empty() {
        return Err(Error::Refused("the password is empty; enter one at the prompt or in UNUM_PASSWORD".into()));
    }
    // An earlier attempt may have failed after the bootstrap.
    let status = client.status().await?;
    match status.cluster_id {
        None => print(&client.init().await?)?,
        Some(cluster) if status.members.len() < connection.endpoints.len() => {
            check_endpoints(&client, cluster, status.members.len()).await?;
        }
        Some(_) => {}
    }
    client.query(&format!("CREATE USER '{admin}' IDENTIFIED BY '{password}'")).await?;
    client.query(&format!("GRANT admin TO '{admin}'")).await?;
    let url = connection.endpoints.iter().find_map(|endpoint| setup::console_url(endpoint));
    print(&format!("log in as {admin} at {}", url.as_deref().unwrap_or("a replica's --http-listen address")))?;
    print("to make the browser trust the cluster's CA, see docs/operate/SECURITY.md#browser-access")?;
    print("next, run `unum token create --host NAME` for each database host")
}

/// Fails unless all endpoints are in the existing cluster. A replica that once ran alone ignores its new list of members.
async fn check_endpoints(client: &Client, cluster: ClusterId, member_count: usize) -> Result<(), Error> {
    let mut others = client.statuses().await;
    others.retain(|(_, status)| !status.as_ref().is_ok_and(|status| status.cluster_id == Some(cluster)));
    if others.is_empty() {
        return Ok(());
    }
    let others: Vec<String> = others.into_iter().map(|(address, _)| address).collect();
    Err(Error::Refused(format!(
        "a replica already belongs to cluster {cluster}, which has fewer members ({member_count}) than there are \
         endpoints, and no member answers at {}. For a new cluster, stop all replicas, move their data directories \
         aside and start them again. To keep this one, pass only its replicas in --endpoints",
        others.join(", ")
    )))
}

fn new_password(user: &UserName) -> Result<String, Error> {
    if let Some(password) = password_from_environment() {
        return Ok(password);
    }
    let ask = |prompt: &str| {
        rpassword::prompt_password(prompt).map_err(|error| {
            Error::Refused(format!(
                "cannot read a password: {error}; set UNUM_PASSWORD or run the command in a terminal"
            ))
        })
    };
    let password = ask(&format!("New password for {user}: "))?;
    match ask("Repeat it: ")? == password {
        true => Ok(password),
        false => Err(Error::Refused("the passwords differ; run the command again".into())),
    }
}
