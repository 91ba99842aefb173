//! `server.yaml` and `agent.yaml`, and the parts of Kubernetes that turn a pod template into a command line.

use std::path::Path;

use anyhow::{Context, ensure};
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::run;

pub(super) const NAMESPACE: &str = "monitoring";
pub(super) const NODE_NAME: &str = "node-a.example.internal";

/// All objects of both manifests.
pub(super) struct Manifests(Vec<Json>);

pub(super) fn text(value: &Json) -> &str {
    value.as_str().unwrap_or_else(|| panic!("expected a string in the manifest, found {value}"))
}

pub(super) fn items(value: &Json) -> impl Iterator<Item = &Json> {
    value.as_array().into_iter().flatten()
}

impl Manifests {
    pub(super) fn read() -> anyhow::Result<Self> {
        let directory = format!("{}/../deploy/kubernetes", std::env::var("CARGO_MANIFEST_DIR")?);
        let script = "import json, pathlib, sys, yaml; \
            files = [pathlib.Path(sys.argv[1], name) for name in ('server.yaml', 'agent.yaml')]; \
            print(json.dumps([item for file in files for item in yaml.safe_load_all(file.read_text())]))";
        let output = run(Path::new("python3"), &["-c", script, &directory], "")?;
        ensure!(output.code == Some(0), "{}", output.stderr);
        Ok(Self(serde_json::from_str(&output.stdout)?))
    }

    pub(super) fn all(&self, kind: &str) -> impl Iterator<Item = &Json> {
        self.0.iter().filter(move |object| object["kind"] == kind)
    }

    pub(super) fn first(&self, kind: &str) -> &Json {
        self.all(kind).next().unwrap_or_else(|| panic!("the manifests have no {kind}"))
    }

    /// The DNS names that resolve to a pod of the StatefulSet, whether or not it is ready.
    pub(super) fn dns_names(&self, pod: &str) -> Vec<String> {
        let set = &self.first("StatefulSet")["spec"];
        let name = |service: &Json| {
            let (name, spec) = (&service["metadata"]["name"], &service["spec"]);
            let domain = format!("{}.{NAMESPACE}.svc", text(name));
            assert_eq!(spec["selector"], set["template"]["metadata"]["labels"], "{name}");
            if spec["clusterIP"] != "None" {
                return Some(domain);
            }
            (*name == set["serviceName"] && spec["publishNotReadyAddresses"] == true).then(|| format!("{pod}.{domain}"))
        };
        self.all("Service").filter_map(name).collect()
    }

    /// The container's environment as `NAME=value`, followed by its command.
    pub(super) fn command_line(&self, container: &Json, pod: &str, node_ip: &str) -> anyhow::Result<Vec<String>> {
        let mut variables = vec![("PATH".to_owned(), "/usr/local/bin:/usr/bin".to_owned())];
        for service in self.all("Service").filter(|service| service["spec"]["clusterIP"] != "None") {
            let prefix = text(&service["metadata"]["name"]).to_uppercase().replace('-', "_");
            let port = &service["spec"]["ports"][0]["port"];
            variables.push((format!("{prefix}_PORT"), format!("tcp://{node_ip}:{port}")));
            variables.push((format!("{prefix}_SERVICE_HOST"), node_ip.to_owned()));
        }
        for variable in items(&container["env"]) {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                None => expand(text(&variable["value"]), &variables)?,
                Some("metadata.name") => pod.to_owned(),
                Some("metadata.namespace") => NAMESPACE.to_owned(),
                Some("spec.nodeName") => NODE_NAME.to_owned(),
                Some("status.hostIP") => node_ip.to_owned(),
                Some(other) => anyhow::bail!("the test does not model the field {other}"),
            };
            variables.push((text(&variable["name"]).to_owned(), value));
        }
        let command = items(&container["command"]).chain(items(&container["args"]));
        let environment = variables.iter().map(|(name, value)| Ok(format!("{name}={value}")));
        environment.chain(command.map(|word| expand(text(word), &variables))).collect()
    }
}

/// Replaces each `$(NAME)`. As in Kubernetes, only variables defined earlier are available.
fn expand(template: &str, variables: &[(String, String)]) -> anyhow::Result<String> {
    let replace = |text: String, (name, value): &(String, String)| text.replace(&format!("$({name})"), value);
    let expanded = variables.iter().fold(template.to_owned(), replace);
    ensure!(!expanded.contains("$("), "undefined variable in {template}");
    Ok(expanded)
}

/// The URL that a probe of `container` requests.
pub(super) fn probe_url(container: &Json, probe: &str, ip: &str) -> anyhow::Result<String> {
    let request = &container[probe]["httpGet"];
    let port = items(&container["ports"]).find(|port| port["name"] == request["port"]).context("unknown port")?;
    Ok(format!("http://{ip}:{}{}", port["containerPort"], text(&request["path"])))
}
