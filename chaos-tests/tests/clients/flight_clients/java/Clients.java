// What programs in Java do over Arrow Flight SQL, done with a replica, by Arrow's driver for JDBC: DBeaver and others come with it.
//
// usage: java --add-opens=java.base/java.nio=ALL-UNNAMED -cp DRIVER Clients.java HOST PORT [PASSWORD CA]

import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Instant;
import java.util.Arrays;
import java.util.Properties;

public class Clients {
    static final String VALUES = "SELECT -9223372036854775807 - 1, 1.50, 1e300, 'ä🦀', NULL, "
        + "CAST('2024-02-29 23:59:59.5' AS DATETIME(6)), x'00ff', length(REPEAT('x', 1000000)), true, DATE '2024-02-29'";

    static void check(String what, Object is, Object expected) {
        if (!is.equals(expected)) throw new AssertionError(what + ": " + is + ", not " + expected);
    }

    static int count(ResultSet rows) throws SQLException {
        try (rows) {
            int count = 0;
            while (rows.next()) count++;
            return count;
        }
    }

    interface Asked {
        void ask() throws SQLException;
    }

    static void refused(String why, Asked asked) {
        try {
            asked.ask();
        } catch (SQLException error) {
            check(error + " tells of " + why, error.toString().contains(why), true);
            return;
        }
        throw new AssertionError("nothing was refused: " + why);
    }

    static void values(ResultSet rows) throws SQLException {
        try (rows) {
            rows.next();
            check("BIGINT", rows.getLong(1), Long.MIN_VALUE);
            check("DECIMAL", rows.getBigDecimal(2), new BigDecimal("1.50"));
            check("DOUBLE", rows.getDouble(3), 1e300);
            check("text", rows.getString(4), "ä🦀");
            check("NULL", rows.getObject(5) == null && rows.wasNull(), true);
            check("DATETIME", rows.getTimestamp(6).toInstant(), Instant.parse("2024-02-29T23:59:59.5Z"));
            check("bytes", Arrays.toString(rows.getBytes(7)), "[0, -1]");
            check("length", rows.getInt(8), 1000000);
            check("BOOLEAN", rows.getBoolean(9), true);
            check("DATE", rows.getDate(10).toString(), "2024-02-29");
        }
    }

    /** What tools show before anybody asks. */
    static void browse(DatabaseMetaData about) throws SQLException {
        check("the server", about.getDatabaseProductName(), "Unum");
        check("a table", count(about.getTables(null, "unum", "nodes", null)), 1);
        check("no columns", count(about.getColumns(null, "unum", "nodes", "%")) > 5, true);
        check("no schemas", count(about.getSchemas()) > 1, true);
        check("no catalogs", count(about.getCatalogs()) > 0, true);
        check("no kinds of tables", count(about.getTableTypes()) > 0, true);
        check("keys", count(about.getPrimaryKeys(null, "unum", "nodes")), 0);
        check("keys of others", count(about.getImportedKeys(null, "unum", "nodes")), 0);
        check("keys for others", count(about.getExportedKeys(null, "unum", "nodes")), 0);
    }

    static void ask(Connection connection) throws SQLException {
        browse(connection.getMetaData());
        try (Statement statement = connection.createStatement()) {
            values(statement.executeQuery(VALUES));
            String many = "SELECT a.column_name FROM information_schema.columns a, information_schema.columns b LIMIT 100000";
            check("rows", count(statement.executeQuery(many)), 100000);
            refused("nope", () -> statement.executeQuery("SELECT * FROM nope"));
        }
        String node = "SELECT id, ? FROM nodes WHERE node_type = ? AND sequence >= ? AND received_at > ?";
        try (PreparedStatement prepared = connection.prepareStatement(node)) {
            check("columns before it is asked", prepared.getMetaData().getColumnCount(), 2);
            // The driver takes no other values than those that the server names, and the server takes any.
            String[] values = {"7", "unum", "0", "1970-01-01 00:00:00"};
            for (int at = 0; at < values.length; at++) prepared.setString(at + 1, values[at]);
            try (ResultSet rows = prepared.executeQuery()) {
                rows.next();
                check("a node", rows.getString(1) + rows.getLong(2), "unum_17");
            }
        }
        check("is valid", connection.isValid(5), true);
    }

    public static void main(String[] args) throws Exception {
        String url = "jdbc:arrow-flight-sql://" + args[0] + ":" + args[1] + "/";
        Properties how = new Properties();
        how.put("useEncryption", args.length > 2 ? "true" : "false");
        if (args.length > 2) {
            how.put("user", "ann");
            how.put("password", args[2]);
            how.put("tlsRootCerts", args[3]);
        }
        try (Connection connection = DriverManager.getConnection(url, how)) {
            ask(connection);
            if (args.length > 2) {
                how.put("password", "wrong");
                refused("password", () -> DriverManager.getConnection(url, how).close());
            }
            DatabaseMetaData about = connection.getMetaData();
            System.out.println(about.getDriverName() + " " + about.getDriverVersion() + ": ok");
        }
        System.exit(0);
    }
}
