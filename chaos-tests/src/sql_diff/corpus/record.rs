//! Parser for the sqllogictest records that apply to MySQL.

/// The engine name matched by `skipif` and `onlyif`.
const DATABASE: &str = "mysql";

#[derive(Debug, Clone)]
pub(super) enum Record {
    /// A statement that writes.
    Write(String),
    /// A query and its expected result.
    Query(Query),
}

/// A query and its expected result.
#[derive(Debug, Clone)]
pub(super) struct Query {
    /// The line number in the file.
    pub line: usize,
    pub sql: String,
    /// One letter per column: `I` (integer), `R` (real) or `T` (text).
    pub types: String,
    /// `nosort`, `rowsort` or `valuesort`.
    pub sort: String,
    pub expected: Expected,
}

/// A query's expected result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Expected {
    Values(Vec<String>),
    /// The number of values and their hash.
    Hash {
        count: usize,
        /// The MD5 of all values, one per line.
        md5: String,
    },
}

/// Parses the records that apply to MySQL, up to the first `halt`.
pub(super) fn parse(text: &str) -> Vec<Record> {
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    let mut records = Vec::new();
    let mut at = 0;
    while at < lines.len() {
        let begin = at;
        let end = (at..lines.len()).find(|line| lines[*line].is_empty()).unwrap_or(lines.len());
        at = end + 1;
        let Some(halts) = record(begin, &lines[begin..end], &mut records) else { continue };
        if halts {
            break;
        }
    }
    records
}

/// Parses one record. Returns whether it is `halt`, or `None` if it does not apply to MySQL.
fn record(line: usize, lines: &[&str], records: &mut Vec<Record>) -> Option<bool> {
    let mut rest = lines.iter().copied().enumerate().skip_while(|(_, line)| line.starts_with('#')).peekable();
    loop {
        let words: Vec<&str> = rest.peek()?.1.split_whitespace().collect();
        match words[..] {
            ["skipif", database, ..] if database == DATABASE => return None,
            ["onlyif", database, ..] if database != DATABASE => return None,
            ["skipif" | "onlyif", ..] => rest.next(),
            ["halt", ..] => return Some(true),
            ["statement", "ok", ..] => {
                rest.next();
                records.push(Record::Write(rest.map(|(_, line)| line).collect::<Vec<_>>().join("\n")));
                return Some(false);
            }
            ["query", types, ..] => {
                let (offset, _) = rest.next()?;
                let sort = words.get(2).copied().unwrap_or("nosort").to_owned();
                let mut sql = Vec::new();
                for (_, line) in rest.by_ref() {
                    if line == "----" {
                        break;
                    }
                    sql.push(line);
                }
                let values: Vec<String> = rest.map(|(_, line)| line.to_owned()).collect();
                let expected = hash(&values).unwrap_or(Expected::Values(values));
                let query =
                    Query { line: line + offset + 1, sql: sql.join("\n"), types: types.to_owned(), sort, expected };
                records.push(Record::Query(query));
                return Some(false);
            }
            _ => return None,
        };
    }
}

/// Parses a line such as `30 values hashing to 3c13dee48d9356ae19af2515e05e6b54`.
fn hash(values: &[String]) -> Option<Expected> {
    let [line] = values else { return None };
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        [count, "values", "hashing", "to", md5] => {
            Some(Expected::Hash { count: count.parse().ok()?, md5: md5.to_owned() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_for_mysql_are_parsed() {
        let text = "# why\nonlyif mssql\nhalt\n\nstatement ok\nCREATE TABLE t(a INTEGER)\n\nskipif mysql # not so\nquery I nosort\n\
                    SELECT 1\n----\n1\n\nonlyif mysql # DIV\nquery II rowsort label-3\nSELECT 1,\n 2\n----\n1\n2\n\n\
                    query I nosort\nSELECT 3\n----\n30 values hashing to abc\n\nhalt\n\nstatement ok\nnever";
        let records = parse(text);
        assert_eq!(records.len(), 3, "{records:?}");
        let Record::Query(query) = &records[1] else { panic!("{records:?}") };
        assert_eq!((query.sql.as_str(), query.types.as_str(), query.sort.as_str()), ("SELECT 1,\n 2", "II", "rowsort"));
        assert_eq!(query.expected, Expected::Values(vec!["1".to_owned(), "2".to_owned()]));
        let Record::Query(query) = &records[2] else { panic!("{records:?}") };
        assert_eq!(query.expected, Expected::Hash { count: 30, md5: "abc".to_owned() });
    }
}
