//! Finds credentials that a command line passes as the value of an option, as in `--password x` and `sshpass -p x`.

use std::collections::BTreeSet;
use std::ops::Range;

use super::{MASK, QUOTES, is_secret};

/// Maps program name prefixes to the options that take a credential only in those programs. The value may be attached
/// to the option, as in `-psecret`.
const PROGRAM_OPTIONS: &[(&[&str], &[&str])] = &[
    (&["sshpass", "mysql", "maria", "xtrabackup", "mydumper", "myloader", "mongo", "7z", "ncftp"], &["-p"]),
    (&["redis-cli", "valkey-cli"], &["-a"]),
    (&["curl", "lftp", "smbclient", "etcdctl"], &["-u", "-U", "--user", "--proxy-user"]),
    (&["openssl", "swift", "xbcrypt"], &["-k", "-K", "-passin", "-passout"]),
    (&["zip", "unzip", "sqlcmd", "ipmitool"], &["-P"]),
    (&["plink", "pscp"], &["-pw"]),
    (&["ldap"], &["-w"]),
];

/// Programs that often follow `sshpass` or `sudo -u mysql`, and whose `-p` is not a password.
const OTHER_PROGRAMS: [&str; 6] = ["ssh", "scp", "sftp", "rsync", "cp", "mkdir"];

/// Parts of an option's name that show that no credential follows, as in `--no-password` and `--passphrase-fd`.
const WITHOUT_CREDENTIAL: [&str; 6] = ["no", "skip", "ask", "prompt", "stdin", "fd"];

/// The positions of the credentials, in order and without overlap.
pub(super) fn credentials(text: &str) -> Vec<Range<usize>> {
    let mut found: Vec<Range<usize>> = Vec::new();
    if !text.contains('-') {
        return found;
    }
    let (mut program_options, mut expects_value) = (BTreeSet::<&str>::new(), false);
    for (start, token) in tokens(text) {
        if found.last().is_some_and(|last| start < last.end) {
            continue;
        }
        let word = token.trim_matches(QUOTES);
        let is_value = expects_value && !word.starts_with("--");
        expects_value = !is_value
            && word.starts_with('-')
            && (program_options.iter().any(|option| *option == word) || names_credential(word));
        if is_value || program_options.iter().any(|option| has_attached_value(word, option)) {
            let value = start..start + shell_word_length(&text[start..]);
            if !text[value.clone()].trim_end_matches(',').trim_matches(QUOTES).ends_with(MASK) {
                found.push(value);
            }
        } else if token.ends_with(['|', ';', '&']) {
            program_options.clear();
        } else {
            track_program(word, &mut program_options);
        }
    }
    found
}

/// Splits `text` into words, each with its byte offset. Commas are separators too, because a command may be a JSON
/// array of arguments. Quoted text is also split, because it may contain another command.
fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let with_offset = |next: &mut usize, token| Some((std::mem::replace(next, *next + str::len(token) + 1), token));
    let tokens = text.split(|c: char| c.is_ascii_whitespace() || c == ',').scan(0, with_offset);
    tokens.filter(|(_, token)| !matches!(*token, "" | "\\"))
}

/// Whether an option takes a credential in any program. `--key` usually names an object or a file.
fn names_credential(option: &str) -> bool {
    let name = option.trim_start_matches('-');
    name != "key"
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        && !name.split('-').any(|part| WITHOUT_CREDENTIAL.contains(&part))
        && is_secret(name)
}

fn has_attached_value(word: &str, option: &str) -> bool {
    word.strip_prefix(option).is_some_and(|rest| rest.starts_with('=') || (option.len() == 2 && !rest.is_empty()))
}

/// If `word` names a known program, updates the set of `options` that take a credential. Options accumulate instead of
/// being replaced, because an argument can look like a program name.
fn track_program(word: &str, options: &mut BTreeSet<&'static str>) {
    let name = word.rsplit(|c: char| "/\\|;&(=".contains(c) || QUOTES.contains(&c)).next().unwrap_or(word);
    if OTHER_PROGRAMS.contains(&name) {
        options.remove("-p");
    }
    for (programs, known) in PROGRAM_OPTIONS {
        if programs.iter().any(|program| name.starts_with(program)) {
            options.extend(known.iter().copied());
        }
    }
}

/// The length up to the first whitespace that is neither quoted nor escaped.
fn shell_word_length(text: &str) -> usize {
    let (mut quote, mut chars) = (None, text.char_indices());
    while let Some((at, c)) = chars.next() {
        match quote {
            Some(open) if c == open => quote = None,
            None if QUOTES.contains(&c) => quote = Some(c),
            None if c.is_ascii_whitespace() => return at,
            None | Some('"') if c == '\\' => _ = chars.next(),
            _ => {}
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use crate::model::secrets::{is_secret_value, is_secret_value_in_apply, redacted};

    #[test]
    fn option_values_are_masked_but_state_machine_secret_detection_is_unchanged() {
        for (command, expected) in [
            ("sshpass -p hush scp h:%f %p", "sshpass -p ****** scp h:%f %p"),
            ("true&&/usr/bin/sshpass -phush ssh -p 22 h", "true&&/usr/bin/sshpass ****** ssh -p 22 h"),
            ("SSHPASS=hush sshpass -e scp a b", "****** sshpass -e scp a b"),
            ("sh -c \"sshpass -p 'hü sh' scp a b\"", "sh -c \"sshpass -p ****** scp a b\""),
            ("tool --password hush", "tool --password ******"),
            ("tool --password \\\n hu\\ sh --api-key -a,b c", "tool --password \\\n ****** --api-key ****** c"),
            ("gpg --passphrase \"a\\\" b\" -c %p", "gpg --passphrase ****** -c %p"),
            ("mysqldump -u root -phush db", "mysqldump -u root ****** db"),
            ("sudo -u mysql redis-cli -h mysql1 -a hush ping", "sudo -u mysql redis-cli -h mysql1 -a ****** ping"),
            ("curl -T %p ftp://h/mysql.zip -u ann:hush", "curl -T %p ftp://h/mysql.zip -u ******"),
            ("curl --user=ann:hush h", "curl ****** h"),
            ("gzip <%p | openssl enc -pass pass:hush", "gzip <%p | openssl enc -pass ******"),
            (r#"["sshpass", "-p", "hush", "scp"]"#, r#"["sshpass", "-p", ****** "scp"]"#),
        ] {
            assert!(is_secret_value(command) && !is_secret_value_in_apply(command), "{command}");
            assert_eq!(redacted(command, []), expected);
        }
    }

    #[test]
    fn commands_without_credentials_stay_visible() {
        for command in [
            "test ! -f /archive/%f && cp -p %p /archive/%f",
            "pgbackrest --stanza=main archive-push %p",
            "sshpass -f /etc/pw ssh -p 22 h",
            "sudo -u mysql mkdir -p /archive",
            "mysqladmin ping; psql -p 5432 --no-password db",
            "mysql --password --host h",
            "gpg --passphrase-fd 0 --passphrase-file /etc/pw",
            "aws s3api put-object --key %f",
            "curl --user-agent unum h",
            "tool --password ******",
            "SELECT 1 -- password reset",
        ] {
            assert!(!is_secret_value(command), "{command}");
        }
    }
}
