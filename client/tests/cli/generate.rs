//! Tests of the generated shell completions and man pages.

use std::process::{Command, Output};

fn unum(args: &[&str]) -> Output {
    Command::new(crate::unum_path()).args(args).env("UNUM_ENDPOINTS", "private.example:1").output().unwrap()
}

#[test]
fn completions_cover_subcommands_and_flags() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let output = unum(&["completions", shell]);
        let script = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && script.contains("doctor") && script.contains("older-than"), "{shell}");
    }
    assert_eq!(unum(&["completions", "csh"]).status.code(), Some(2));
}

#[test]
fn man_pages_cover_subcommands_and_omit_the_environment() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("man1");
    assert!(unum(&["man", out.to_str().unwrap()]).status.success());
    let page = |name: &str| std::fs::read_to_string(out.join(name)).unwrap();
    assert!(page("unum.1").contains(r"unum\-doctor(1)"));
    let replace = page("unum-member-replace.1");
    assert!(replace.contains(r"\-\-within") && !replace.contains("private.example"), "{replace}");

    let blocked = unum(&["man", out.join("unum.1").to_str().unwrap()]);
    assert!(blocked.status.code() == Some(1) && String::from_utf8_lossy(&blocked.stderr).contains("cannot write"));
}
