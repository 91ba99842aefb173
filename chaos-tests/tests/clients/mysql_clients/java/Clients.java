// What programs in Java do with a MySQL server, done with a replica.
//
// usage: java -cp DRIVERS Clients.java HOST PORT [PASSWORD CA]
//        java -cp DRIVERS Clients.java HOST PORT,PORT,…   says "asks", and goes on until another one than the first answers

import java.io.InputStream;
import java.io.OutputStream;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Timestamp;
import java.util.Arrays;
import java.util.Properties;
import java.util.stream.Collectors;

public class Clients {
    static final String VALUES = "SELECT 18446744073709551615, -9223372036854775807 - 1, 1.50, 1e300, 'ä🦀', NULL, "
        + "CAST('2024-02-29 23:59:59.5' AS DATETIME(6)), x'00ff', length(REPEAT('x', 1000000)), true";

    static final String STORE_PASSWORD = "authorities";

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

    /** The number of the error that it ends with. */
    static int error(Asked asked) {
        try {
            asked.ask();
        } catch (SQLException error) {
            return error.getErrorCode();
        }
        throw new AssertionError("there is no error");
    }

    static void values(ResultSet rows) throws SQLException {
        try (rows) {
            rows.next();
            check("UNSIGNED", rows.getObject(1), new BigInteger("18446744073709551615"));
            check("BIGINT", rows.getObject(2), Long.MIN_VALUE);
            check("DECIMAL", rows.getObject(3), new BigDecimal("1.50"));
            check("DOUBLE", rows.getObject(4), 1e300);
            check("text", rows.getObject(5), "ä🦀");
            check("NULL", rows.getObject(6) == null, true);
            check("DATETIME", rows.getTimestamp(7), Timestamp.valueOf("2024-02-29 23:59:59.5"));
            check("bytes", Arrays.toString(rows.getBytes(8)), "[0, -1]");
            check("length", rows.getInt(9), 1000000);
            check("BOOLEAN", rows.getBoolean(10), true);
        }
    }

    /** What tools show before anybody asks. */
    static void browse(DatabaseMetaData about) throws SQLException {
        check("a table", count(about.getTables("unum", null, "nodes", null)), 1);
        check("no columns", count(about.getColumns("unum", null, "nodes", "%")) > 5, true);
        check("keys", count(about.getPrimaryKeys("unum", null, "nodes")), 0);
        check("indexes", count(about.getIndexInfo("unum", null, "nodes", false, false)), 0);
        check("no schemas", count(about.getCatalogs()) > 1, true);
    }

    static void ask(Connection connection) throws SQLException {
        browse(connection.getMetaData());
        try (Statement statement = connection.createStatement()) {
            values(statement.executeQuery(VALUES));
            String many = "SELECT a.column_name FROM information_schema.columns a, information_schema.columns b LIMIT 100000";
            check("rows", count(statement.executeQuery(many)), 100000);
            check("no such table", error(() -> statement.executeQuery("SELECT * FROM nope")), 1146);
            statement.setMaxRows(2);
            check("at most", count(statement.executeQuery(many)), 2);
        }
        try (PreparedStatement prepared = connection.prepareStatement(VALUES)) {
            values(prepared.executeQuery());
        }
        String node = "SELECT id, ? FROM nodes WHERE node_type = ? AND sequence >= ? AND received_at > ?";
        try (PreparedStatement prepared = connection.prepareStatement(node)) {
            check("columns before it is asked", prepared.getMetaData().getColumnCount(), 2);
            prepared.setLong(1, 7);
            prepared.setString(2, "unum");
            prepared.setInt(3, 0);
            prepared.setTimestamp(4, new Timestamp(0));
            try (ResultSet rows = prepared.executeQuery()) {
                rows.next();
                check("a node", rows.getString(1) + rows.getLong(2), "unum_17");
            }
        }
        connection.setAutoCommit(false);
        connection.commit();
        connection.setAutoCommit(true);
        try (Statement statement = connection.createStatement()) {
            statement.setQueryTimeout(1);
            error(() -> count(statement.executeQuery("SELECT SLEEP(60)")));
        }
        check("is valid", connection.isValid(5), true);
    }

    static void write(Connection connection) throws SQLException {
        Timestamp since = Timestamp.valueOf("2024-02-29 23:59:59.5");
        try (Statement statement = connection.createStatement()) {
            statement.executeUpdate("CREATE TABLE drains (id INT PRIMARY KEY, reason TEXT, since DATETIME(6))");
            try (PreparedStatement insert = connection.prepareStatement("INSERT INTO drains VALUES (?, ?, ?)")) {
                for (int id = 1; id <= 2; id++) {
                    insert.setInt(1, id);
                    insert.setString(2, "it's ä");
                    insert.setTimestamp(3, since);
                    insert.addBatch();
                }
                check("a batch", Arrays.toString(insert.executeBatch()), "[1, 1]");
                insert.setInt(1, 1);
                check("a duplicate", error(insert::executeUpdate), 1062);
            }
            // JDBC counts the rows that match.
            check("updated", statement.executeUpdate("UPDATE drains SET id = id"), 2);
            check("deleted", statement.executeUpdate("DELETE FROM drains WHERE id = 1"), 1);
            try (ResultSet rows = statement.executeQuery("SELECT * FROM drains")) {
                rows.next();
                check("the row", rows.getInt(1) + rows.getString(2) + rows.getTimestamp(3), "2it's ä" + since);
            }
            check("a key", count(connection.getMetaData().getPrimaryKeys("unum", null, "drains")), 1);
            statement.executeUpdate("DROP TABLE drains");
        }
    }

    /** Java believes what is in a store of its own. */
    static Path trusted(String authority) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        try (InputStream pem = Files.newInputStream(Path.of(authority))) {
            store.setCertificateEntry("replicas", CertificateFactory.getInstance("X.509").generateCertificate(pem));
        }
        Path file = Files.createTempFile("replicas", ".p12");
        file.toFile().deleteOnExit();
        try (OutputStream out = Files.newOutputStream(file)) {
            store.store(out, STORE_PASSWORD.toCharArray());
        }
        return file;
    }

    static Properties secured(String driver, String password, String authority) throws Exception {
        Properties how = new Properties();
        how.put("password", password);
        if (driver.equals("mysql")) {
            how.put("sslMode", "VERIFY_IDENTITY");
            how.put("trustCertificateKeyStoreUrl", trusted(authority).toUri().toString());
            how.put("trustCertificateKeyStoreType", "PKCS12");
            how.put("trustCertificateKeyStorePassword", STORE_PASSWORD);
        } else {
            how.put("sslMode", "verify-full");
            how.put("serverSslCert", authority);
        }
        return how;
    }

    static String name(Connection connection) throws SQLException {
        try (Statement statement = connection.createStatement();
                ResultSet rows = statement.executeQuery("SELECT @@hostname FROM nodes WHERE id = 'unum_1'")) {
            rows.next();
            return rows.getString(1);
        }
    }

    /** Both drivers take a list of servers, and go to the next one that is there. */
    static void goOn(String host, String[] ports) throws SQLException {
        String all = Arrays.stream(ports).map(port -> host + ":" + port).collect(Collectors.joining(","));
        String[] urls = {"jdbc:mysql://" + all + "/unum?user=ann", "jdbc:mariadb:sequential://" + all + "/unum?user=ann"};
        Connection[] asking = new Connection[urls.length];
        String[] first = new String[urls.length];
        for (int i = 0; i < urls.length; i++) {
            asking[i] = DriverManager.getConnection(urls[i]);
            first[i] = name(asking[i]);
        }
        System.out.println("asks");
        long late = System.nanoTime() + 60_000_000_000L;
        for (int i = 0; i < urls.length; i++) {
            for (String answered = first[i]; answered.equals(first[i]);) {
                check(urls[i] + ": somebody answers in time", System.nanoTime() < late, true);
                try {
                    if (asking[i] == null) asking[i] = DriverManager.getConnection(urls[i]);
                    answered = name(asking[i]);
                } catch (SQLException error) {
                    asking[i] = null;
                }
            }
            System.out.println(urls[i] + " went on");
        }
    }

    public static void main(String[] args) throws Exception {
        if (args[1].contains(",")) {
            goOn(args[0], args[1].split(","));
            return;
        }
        boolean failed = false;
        String[] ways = {"mysql", "mysql useServerPrepStmts=true", "mysql useCursorFetch=true", "mariadb", "mariadb useServerPrepStmts=true"};
        for (String way : ways) {
            String[] parts = way.split(" ");
            String url = "jdbc:" + parts[0] + "://" + args[0] + ":" + args[1] + "/unum";
            Properties how = args.length > 2 ? secured(parts[0], args[2], args[3]) : new Properties();
            how.put("user", "ann");
            if (parts.length > 1) how.put(parts[1].split("=")[0], parts[1].split("=")[1]);
            if (how.containsKey("useCursorFetch")) how.put("defaultFetchSize", "1000");
            try (Connection connection = DriverManager.getConnection(url, how)) {
                ask(connection);
                write(connection);
                if (args.length > 2) {
                    how.put("password", "wrong");
                    check("a wrong password", error(() -> DriverManager.getConnection(url, how)), 1045);
                }
                DatabaseMetaData about = connection.getMetaData();
                System.out.println(about.getDriverName() + " " + about.getDriverVersion() + ", " + way + ": ok");
            } catch (SQLException | AssertionError error) {
                failed = true;
                System.out.println(way + ": FAILED " + error + " " + error.getCause());
            }
        }
        System.exit(failed ? 1 : 0);
    }
}
