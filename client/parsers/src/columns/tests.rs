//! Real outputs, and generated tables.

use proptest::prelude::*;

use super::with_either_width;
use crate::saved_files_tests::{check_error, config, parse_with, shown};

/// The titles and the rows, with ` ¦ ` between the cells.
fn cells(text: &str) -> Option<String> {
    let text = text.replacen("Address:PortProcess", "Address:Port Process", 1);
    let lines: Vec<_> = (1..).zip(text.lines().map(str::trim_end)).collect();
    let table = with_either_width(&lines).ok()?;
    let mut rows = vec![table.titles().collect::<Vec<_>>().join(" ¦ ")];
    let add = |_, cells: Vec<std::borrow::Cow<'_, str>>| {
        rows.push(cells.join(" ¦ ").replace('\n', "\\n"));
        Ok(())
    };
    table.read(add).unwrap();
    Some(rows.iter().map(|row| row.trim_end()).collect::<Vec<_>>().join("\n"))
}

#[test]
fn output_of_real_commands_is_read_rightly_or_refused() {
    let cases: Vec<_> = include_str!("outputs.txt").split("\n§ ").skip(1).collect();
    assert!(cases.len() > 80);
    for case in cases {
        let (name, case) = case.split_once('\n').unwrap();
        let (output, expected) = case.split_once("\n⇒ ").unwrap();
        let expected = expected.split_once('\n').unwrap().1.trim_end();
        assert_eq!(cells(output).as_deref().unwrap_or("refused"), expected, "{name}");
        // Detection may refuse more, but must not choose another reading.
        let [detected, chosen] = [&[][..], &["--format", "columns"]].map(|flags| parse_with("-", output, flags).ok());
        assert_eq!(chosen.is_none(), expected == "refused", "{name}");
        if let Some(detected) = detected {
            assert_eq!(shown(detected), shown(chosen.expect(name)), "{name}");
        }
    }
}

#[test]
fn list_of_properties_names_the_pattern_that_reads_it() {
    for text in ["Result=exit-code\nNRestarts=3\n", "MainPID=110\nStatusText=\nDescription=Shop API, public\n"] {
        check_error("-", text, &[], "NAME=VALUE…--pattern");
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn padded_table_with_empty_cells_and_spaces_keeps_its_cells(
        rows in prop::collection::vec(("[a-z]{1,12}", prop::array::uniform3("([a-z]{1,6}( [a-z]{1,6})?)?"), "[0-9]{1,4}"), 1..8),
    ) {
        let mut table = vec![["NAME", "ONE", "TWO", "THREE", "AGE"].map(str::to_owned)];
        table.extend(rows.into_iter().map(|(name, [a, b, c], age)| [name, a, b, c, age]));
        let width = |column: usize| table.iter().map(|row| row[column].len()).max().unwrap() + 3;
        let line = |row: &[String; 5]| (0..5).map(|at| format!("{:1$}", row[at], width(at))).collect::<String>();
        let text = table.iter().map(line).collect::<Vec<_>>().join("\n");
        let expected = table.iter().map(|row| row.join(" ¦ ")).collect::<Vec<_>>().join("\n");
        prop_assert_eq!(cells(&text), Some(expected), "{}", text);
    }

    #[test]
    fn arbitrary_lines_never_panic(text in "([ab1.│|`─=é界\u{301}\t-]{0,3} {0,3}\n?){0,30}") {
        cells(&text);
    }
}
