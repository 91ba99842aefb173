//! `unum-test-service ENDPOINTS VERSION [SETTINGS_FILE]`: one version of a program that runs the ephemeral node `web/w`.
//! It logs its settings after it has waited for them, and at each change.

use std::time::Duration;

use unum_client::{Node, Setting};

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoints, version, file @ ..] = arguments.as_slice() else {
        anyhow::bail!("usage: unum-test-service ENDPOINTS VERSION [SETTINGS_FILE]")
    };
    tracing_subscriber::fmt().with_ansi(false).with_writer(std::io::stderr).init();
    let is_broken = version == "broken";
    let pay = Setting::new(true).on_change(move |value| {
        assert!(!is_broken, "this version cannot change the setting");
        tracing::info!("pay changed to {value}");
    });
    let min = Setting::new(1_u32).on_change(|value| tracing::info!("min changed to {value}"));
    let lower = min.clone();
    let max = Setting::new(10_u32).validate(move |max| if *max >= lower.get() { Ok(()) } else { Err("below min") });
    let upper = max.clone();
    let min = min.validate(move |min| if *min <= upper.get() { Ok(()) } else { Err("above max") });

    let mut builder = Node::builder(endpoints.split(','), "web", "w")
        .interval(Duration::from_millis(if version == "long-lease" { 3_600_000 } else { 500 }))
        .label("unum.ephemeral", "true")
        .version(version)
        .setting("min", min.clone())
        .setting("max", max.clone())
        .setting("password", Setting::new(String::new()));
    builder = match version.as_str() {
        "renamed" => builder.setting("payments", pay.clone()),
        "retyped" => builder.setting("pay", Setting::new(Duration::ZERO)),
        _ => builder.setting("pay", pay.clone()),
    };
    if let [file] = file {
        builder = builder.settings_file(file);
    }
    let node = builder.start()?;
    let origin = node.wait_for_settings(Duration::from_secs(if version == "impatient" { 4 } else { 60 }));
    let errors: Vec<_> = node.status().setting_errors.into_keys().collect();
    tracing::info!("started from {origin:?}: {} {} {} {errors:?}", pay.get(), min.get(), max.get());
    loop {
        std::thread::park();
    }
}
