//! The simulated applications and their statements.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Engine {
    Mysql,
    Postgres,
}

impl Engine {
    /// Chooses between a MySQL and a PostgreSQL value.
    pub(crate) fn pick<T>(self, mysql: T, postgres: T) -> T {
        if self == Self::Mysql { mysql } else { postgres }
    }

    /// The node type and the kind of source.
    pub(crate) fn kind(self) -> &'static str {
        self.pick("mysql", "postgres")
    }

    pub(crate) fn version(self) -> &'static str {
        self.pick("8.4.3-simulated", "16.6-simulated")
    }

    pub(crate) fn port(self) -> u16 {
        self.pick(3306, 5432)
    }
}

/// An application with a primary and its replicas. Its name is also that of its schema and its database user.
#[derive(Debug)]
pub(crate) struct Service {
    pub name: &'static str,
    pub engine: Engine,
    pub nodes: u32,
    pub statements: &'static [Statement],
}

/// A program that connects to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client {
    pub user: &'static str,
    pub application: &'static str,
    pub host: &'static str,
}

impl Client {
    pub(crate) const SUPPORT: Self = Self { user: "support", application: "mysql", host: "198.51.100.71" };
    pub(crate) const ANALYST: Self = Self { user: "analyst", application: "notebook", host: "198.51.100.84" };

    pub(crate) fn of(service: &Service) -> Self {
        Self { user: service.name, application: "api", host: "198.51.100.10" }
    }
}

#[derive(Debug)]
pub(crate) struct Statement {
    /// With `?` for literals.
    text: &'static str,
    /// Executions per second, or 0 for a statement that only the scenario starts.
    pub per_second: f64,
    /// Rows returned or changed.
    pub rows: u64,
    pub plan: Plan,
    /// The plan when the settings discourage index scans.
    pub sequential_plan: Option<Plan>,
}

/// The average cost of one execution.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub seconds: f64,
    pub rows_examined: u64,
}

impl Statement {
    const fn new(text: &'static str, per_second: f64, milliseconds: f64, rows_examined: u64, rows: u64) -> Self {
        let plan = Plan { seconds: milliseconds / 1000.0, rows_examined };
        Self { text, per_second, rows, plan, sequential_plan: None }
    }

    /// The first keyword.
    pub(crate) fn kind(&self) -> &'static str {
        self.text.split(' ').next().unwrap_or_default()
    }

    pub(crate) fn is_read(&self) -> bool {
        self.kind() == "SELECT"
    }

    /// The table that an `UPDATE` locks.
    pub(crate) fn updated_table(&self) -> Option<&'static str> {
        self.text.strip_prefix("UPDATE ")?.split(' ').next()
    }

    /// The text with the engine's placeholders.
    pub(crate) fn text(&self, engine: Engine) -> String {
        let numbered = self.text.split('?').enumerate().map(|(n, part)| match n {
            0 => part.to_owned(),
            n => format!("${n}{part}"),
        });
        engine.pick(self.text.to_owned(), numbered.collect())
    }

    pub(crate) fn digest(&self, engine: Engine) -> String {
        let bytes = self.text.as_bytes();
        engine.pick(format!("{:032x}", xxh3_128(bytes)), xxh3_64(bytes).cast_signed().to_string())
    }
}

/// The simulated services. The numbers after each statement are its executions per second, latency in milliseconds,
/// rows examined, and rows returned or changed.
pub(super) const SERVICES: &[Service] = &[
    Service {
        name: "shop",
        engine: Engine::Mysql,
        nodes: 3,
        statements: &[
            Statement::new("SELECT id, status, total FROM orders WHERE customer_id = ? LIMIT ?", 420.0, 0.7, 9, 9),
            Statement::new("SELECT sku, quantity, price FROM order_items WHERE order_id = ?", 610.0, 0.4, 3, 3),
            Statement::new("SELECT status, COUNT(*) FROM orders WHERE day = ? GROUP BY status", 2.0, 85.0, 96_000, 5),
            Statement::new("INSERT INTO orders (customer_id, status, total) VALUES (?, ?, ?)", 35.0, 2.1, 0, 1),
            Statement::new("UPDATE orders SET status = ? WHERE id = ?", 60.0, 1.8, 1, 1),
            Statement::new("UPDATE stock SET available = available - ? WHERE sku = ?", 90.0, 1.6, 1, 1),
        ],
    },
    Service {
        name: "accounts",
        engine: Engine::Mysql,
        nodes: 2,
        statements: &[
            Statement::new("SELECT id, display_name, locale FROM customers WHERE email = ?", 260.0, 0.3, 1, 1),
            Statement::new("SELECT customer_id, expires_at FROM logins WHERE id = ?", 900.0, 0.2, 1, 1),
            Statement::new("INSERT INTO logins (id, customer_id, expires_at) VALUES (?, ?, ?)", 25.0, 1.9, 0, 1),
            Statement::new("DELETE FROM logins WHERE expires_at < ? LIMIT ?", 1.0, 24.0, 25, 25),
        ],
    },
    Service {
        name: "catalog",
        engine: Engine::Mysql,
        nodes: 2,
        statements: &[
            Statement::new("SELECT sku, title, price FROM products WHERE category_id = ? LIMIT ?", 340.0, 1.3, 48, 48),
            Statement::new("SELECT * FROM products WHERE sku = ?", 780.0, 0.3, 1, 1),
            Statement::new("SELECT sku, title FROM products WHERE title LIKE ? LIMIT ?", 6.0, 62.0, 74_000, 20),
            Statement::new("UPDATE products SET price = ? WHERE sku = ?", 8.0, 1.7, 1, 1),
        ],
    },
    Service {
        name: "billing",
        engine: Engine::Postgres,
        nodes: 3,
        statements: &[
            Statement {
                sequential_plan: Some(Plan { seconds: 0.32, rows_examined: 2_400_000 }),
                ..Statement::new("SELECT id, amount, due_on FROM invoices WHERE customer_id = ?", 16.0, 2.4, 38, 38)
            },
            Statement::new("SELECT amount, paid_at FROM payments WHERE invoice_id = ?", 380.0, 0.5, 2, 2),
            Statement::new("SELECT SUM(amount) FROM ledger WHERE account_id = ? AND day >= ?", 22.0, 14.0, 5200, 1),
            Statement::new("INSERT INTO payments (invoice_id, amount, paid_at) VALUES (?, ?, ?)", 30.0, 2.2, 0, 1),
            Statement::new("UPDATE invoices SET paid = paid + ? WHERE id = ?", 30.0, 2.0, 1, 1),
        ],
    },
    Service {
        name: "analytics",
        engine: Engine::Postgres,
        nodes: 2,
        statements: &[
            Statement::new("SELECT page, COUNT(*) FROM events WHERE day = ? GROUP BY page", 4.0, 38.0, 190_000, 640),
            Statement::new("SELECT day, revenue FROM daily_totals WHERE day >= ? ORDER BY day", 12.0, 3.0, 90, 90),
            Statement::new("SELECT COUNT(*) FROM events a JOIN events b ON a.page <> b.page", 0.0, 0.0, 0, 0),
            Statement::new("INSERT INTO events (day, page, customer_id) VALUES (?, ?, ?)", 240.0, 1.1, 0, 1),
        ],
    },
];
