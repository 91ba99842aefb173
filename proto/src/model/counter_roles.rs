//! The meaning of a table's counters. It travels in three optional columns of a [`TableDeclaration`]'s row, which
//! `apply` does not read.

use super::{ColumnName, DataType, Invalid, TableDeclaration, TableSchema, Value, ValueRef};

/// The counters by which a rollout's guard judges a table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct CounterRoles {
    /// The number of requests.
    pub requests: ColumnName,
    /// The number of those that failed.
    pub failures: Option<ColumnName>,
    /// Their total time.
    pub time: Option<ColumnName>,
}

impl CounterRoles {
    /// The columns that the roles add to a declaration.
    pub const COLUMNS: [(&str, DataType, &str); 3] = [
        ("requests_column", DataType::Text, "Counter of requests"),
        ("failures_column", DataType::Text, "Counter of failed requests"),
        ("seconds_column", DataType::Text, "Counter of the requests' time in seconds"),
    ];

    /// Takes the names for requests, failures and time. Returns `None` if there is none.
    ///
    /// # Errors
    /// If a name is invalid or repeated, or the one for requests is missing.
    pub fn new(table: &str, names: [Option<&str>; 3]) -> Result<Option<Self>, Invalid> {
        let [requests, failures, time] = names.map(|name| name.map(str::parse::<ColumnName>).transpose());
        let (failures, time) = (failures?, time?);
        let Some(requests) = requests? else {
            if failures.is_some() || time.is_some() {
                let what = format!("table {table} counts failures or seconds, but no requests");
                return Err(Invalid::new(what, "name the counter of requests too"));
            }
            return Ok(None);
        };

        let roles = Self { requests, failures, time };
        if let Some(column) = roles.columns().find(|column| roles.columns().filter(|own| own == column).count() > 1) {
            let what = format!("column {column} of table {table} has two roles");
            return Err(Invalid::new(what, "use a separate counter for each"));
        }
        Ok(Some(roles))
    }

    /// The counters that have a role.
    pub fn columns(&self) -> impl Iterator<Item = &ColumnName> {
        [&self.requests].into_iter().chain(&self.failures).chain(&self.time)
    }

    /// The values of [`Self::COLUMNS`].
    pub fn to_values(roles: Option<&Self>) -> [Value; 3] {
        let names = roles.map(|roles| [Some(&roles.requests), roles.failures.as_ref(), roles.time.as_ref()]);
        names.unwrap_or_default().map(|name| name.map_or(Value::Null, |name| name.as_str().into()))
    }

    /// Reads the roles in the row of `declaration`, whose columns are those of `schema`.
    ///
    /// # Errors
    /// As for [`Self::new`], or if a role's column is not a declared counter.
    pub fn from_row<'a>(
        declaration: &TableDeclaration,
        schema: &TableSchema,
        value: impl Fn(usize) -> ValueRef<'a>,
    ) -> Result<Option<Self>, Invalid> {
        let names = Self::COLUMNS.map(|(name, ..)| match schema.position(name).map(&value) {
            Some(ValueRef::Text(text)) if !text.is_empty() => Some(text),
            _ => None,
        });
        let table = &declaration.table;
        let roles = Self::new(table.as_str(), names)?;
        if let Some(column) = roles.iter().flat_map(Self::columns).find(|own| !declaration.counters.contains(own)) {
            let what = format!("column {column} of table {table} has a role, but is not a counter");
            return Err(Invalid::new(what, "add it to counter_columns"));
        }
        Ok(roles)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(names: [Option<&str>; 3]) -> Result<Option<CounterRoles>, Invalid> {
        let counters = ["n", "errors"].map(|name| name.parse().unwrap()).into();
        let declaration = TableDeclaration::new("http".parse().unwrap(), Vec::new(), counters, "p").unwrap();
        let schema = TableSchema::of("t", &CounterRoles::COLUMNS).unwrap();
        CounterRoles::from_row(&declaration, &schema, |at| names[at].map_or(ValueRef::Null, ValueRef::Text))
    }

    #[test]
    fn roles_survive_a_round_trip() {
        assert_eq!(read([None; 3]).unwrap(), None);
        let roles = read([Some("n"), Some("errors"), None]).unwrap();
        assert_eq!(CounterRoles::to_values(roles.as_ref()), ["n".into(), "errors".into(), Value::Null]);
    }

    #[test]
    fn mistakes_are_named() {
        for (names, expected) in [
            ([None, Some("errors"), None], "but no requests"),
            ([Some("n"), None, Some("n")], "column n of table http has two roles"),
            ([Some("n"), None, Some("busy")], "busy of table http has a role, but is not a counter"),
            ([Some("n`"), None, None], "is not a column name"),
        ] {
            let error = read(names).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
