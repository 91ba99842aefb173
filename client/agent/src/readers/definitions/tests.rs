use super::*;
use crate::readers::redact::Dialect;

/// Polls a database whose tables have these definitions, or are locked. Returns the number of reads, and the events.
fn poll(known: &mut Definitions, tables: &[(&str, Option<&str>)], rows_max: usize) -> (usize, String) {
    let listing: Listing =
        tables.iter().map(|(name, text)| (("s".to_owned(), (*name).to_owned()), text.map(str::to_owned))).collect();
    let mut events = Vec::new();
    let due = known.list("s", listing.clone(), rows_max, |event| events.push(event.message));
    for name in &due {
        let definition = listing[name].as_ref().unwrap().lines().map(str::to_owned).collect();
        known.store("s", name, Lines { definition, details: Vec::new() }, |event| events.push(event.message));
    }
    (due.len(), events.join("; "))
}

#[test]
fn only_changed_tables_are_read_again_and_reported() {
    let known = &mut Definitions::default();
    for (name, definition, reads, events) in [
        ("t", Some("column a: int\nindex i: a"), 1, ""),
        ("t", Some("column a: int\nindex i: a"), 0, ""),
        ("t", None, 0, ""),
        ("t", Some("column a: int"), 1, "The index i of table s.t was dropped"),
        ("t", Some("column a: int"), 1, ""),
        ("t", Some("column a: int"), 0, ""),
        ("u", Some("column a: int"), 1, "Table s.u was created; Table s.t was dropped"),
    ] {
        assert_eq!(poll(known, &[(name, definition)], 9), (reads, events.to_owned()));
    }
}

#[test]
fn table_that_crosses_the_row_limit_is_neither_dropped_nor_created() {
    let (known, a, b) = (&mut Definitions::default(), ("a", Some("")), ("b", Some("")));
    poll(known, &[b], 1);
    assert_eq!(poll(known, &[a, b], 1).1, "Table s.a was created");
    assert_eq!(poll(known, &[b], 1).1, "Table s.a was dropped");
}

#[test]
fn change_beyond_the_size_limit_is_noticed() {
    let (known, long) = (&mut Definitions::default(), format!("column a: {}", "ü".repeat(text::BYTES_MAX)));
    poll(known, &[("t", Some(long.as_str()))], 1);
    let longer = format!("{long}\nindex i: a");
    assert_eq!(poll(known, &[("t", Some(longer.as_str()))], 1).1, "Table s.t was changed");
}

#[test]
fn only_constants_that_look_like_secrets_are_masked() {
    for (kind, name, text, dialect) in [
        ("column", "password", "text DEFAULT 'it''s hush'::text", Dialect::Postgres),
        ("column", "url", "text DEFAULT 'mysql://a:hush@b'", Dialect::MySql),
        ("constraint", "c", r"CHECK (`it's` + `password` = '\'hush')", Dialect::MySql),
        ("trigger", "g", r#"EXECUTE FUNCTION post('\', '{"api_key": "hush"}')"#, Dialect::Postgres),
    ] {
        assert!(!line(kind, name, text, dialect).contains("hush"), "{text}");
    }
    for (kind, name, text) in [
        ("column", "password", "text DEFAULT ''::text"),
        ("column", "token", "integer DEFAULT nextval('public.s'::regclass)"),
        ("index", "i", "CREATE INDEX i ON public.t USING btree (token) WHERE (state = 'open'::text)"),
    ] {
        assert_eq!(line(kind, name, text, Dialect::Postgres), format!("{kind} {name}: {text}"));
    }
}
