//! The user's Jinja template.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use minijinja::value::{Enumerator, Object};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, Value, context};
use serde_json::Value as Json;
use unum_proto::io_error::explain_at;

use super::screen::parse_address;
use crate::followed::{Cells, Row};

const NAME: &str = "template";

#[derive(Debug)]
pub(super) struct Template {
    environment: Environment<'static>,
    /// The file's path, for errors.
    origin: String,
}

impl Template {
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let text = unum_proto::text::read_file(path)
            .map_err(|error| format!("the template {} cannot be read: {}", path.display(), explain_at(path, &error)))?;
        Self::parse(path.display().to_string(), &text)
    }

    fn parse(origin: String, text: &str) -> Result<Self, String> {
        let mut environment = Environment::new();
        environment.set_undefined_behavior(UndefinedBehavior::Strict);
        environment.set_auto_escape_callback(|_| AutoEscape::None);
        environment.set_keep_trailing_newline(true);
        environment.set_trim_blocks(true);
        environment.set_lstrip_blocks(true);
        environment.set_formatter(|out, _, value| {
            if value.is_none() {
                return Err(invalid("a NULL cannot be printed; test it with `is none`, or use COALESCE"));
            }
            Ok(write!(out, "{value}")?)
        });
        environment.add_filter("ip", |text: &str| address(text).map(|address| address.ip().to_string()));
        environment.add_filter("port", |text: &str| address(text).map(|address| address.port()));
        environment.add_filter("tojson", |value: &Value| serde_json::to_string(value).map_err(invalid));

        let mut template = Self { environment, origin };
        let added = template.environment.add_template_owned(NAME, text.replace("\r\n", "\n"));
        added.map_err(|error| template.describe(&error))?;
        Ok(template)
    }

    pub(super) fn render(&self, rows: &[Row]) -> Result<String, String> {
        let rows = Value::from_iter(rows.iter().map(|row| Value::from_dyn_object(Arc::clone(&row.cells))));
        let rendered = self.environment.get_template(NAME).and_then(|template| template.render(context! { rows }));
        rendered.map_err(|error| self.describe(&error))
    }

    fn describe(&self, error: &Error) -> String {
        let line = error.line().map(|line| format!(", line {line}")).unwrap_or_default();
        let detail = error.detail().map(|detail| format!(": {detail}")).unwrap_or_default();
        let is_undefined = error.kind() == ErrorKind::UndefinedError;
        let remedy =
            if is_undefined { "; the only variable is rows, and each row has the query's columns" } else { "" };
        format!("{}{line}: {}{detail}{remedy}", self.origin, error.kind())
    }
}

fn invalid(why: impl ToString) -> Error {
    Error::new(ErrorKind::InvalidOperation, why.to_string())
}

fn address(text: &str) -> Result<SocketAddr, Error> {
    parse_address(text).ok_or_else(|| invalid(format!("{text:?} is not IP:PORT; skip such rows with --address")))
}

impl Object for Cells {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        Some(match self.get(key.as_str()?)? {
            Json::String(text) => Value::from(text.as_str()),
            other => Value::from_serialize(other),
        })
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(self.0.iter().map(|(name, _)| Value::from(name.as_str())).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(template: &str) -> Result<String, String> {
        let rows = r#"[{"address": "[::1]:80", "weight": 2, "zone": null, "note": "a\"\nb", "labels": {"k": "v"}}]"#;
        Template::parse("t.j2".into(), template)?.render(&serde_json::from_str::<Vec<Row>>(rows).unwrap())
    }

    #[test]
    fn block_tags_leave_no_lines_whatever_the_line_endings() {
        let template = "a {\n  {% for row in rows %}\n  {{ row.address }} {{ row.weight }};\n  {% endfor %}\n}\n";
        for template in [template.to_owned(), template.replace('\n', "\r\n")] {
            assert_eq!(render(&template).unwrap(), "a {\n  [::1]:80 2;\n}\n");
        }
    }

    #[test]
    fn filters_split_addresses_and_write_json() {
        let row = "{% set r = rows[0] %}{{ r.address|ip }} {{ r.address|port }} {{ r.labels.k }} {{ [r.note, r.zone]|tojson }}";
        assert_eq!(render(row).unwrap(), r#"::1 80 v ["a\"\nb",null]"#);
    }

    #[test]
    fn mistakes_name_their_line() {
        for (template, expected) in [
            ("\n{% for row in rows %}{% endfr %}", "t.j2, line 2: syntax error"),
            ("\n\n{{ rows[0].adress }}", "t.j2, line 3: undefined value"),
            ("{{ rows[0].zone }}", "t.j2, line 1: invalid operation: a NULL cannot be printed"),
            ("{{ rows[0].note|ip }}", "t.j2, line 1: invalid operation: \"a"),
        ] {
            let error = render(template).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
