import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.StringJoiner;

/** Prints what the JDBC driver gets, for test_clients.py. The arguments are the URL and the password. */
public class Jdbc {
    public static void main(String[] arguments) throws SQLException {
        try (var db = DriverManager.getConnection(arguments[0], "app", arguments[1])) {
            var insert = db.prepareStatement("INSERT INTO vectors (key, embedding) VALUES (?, ?::vector)");
            for (int i = 0; i < 3; i++) {
                insert.setString(1, "v" + i);
                insert.setString(2, "[" + i + ",1,0,0]");
                insert.addBatch();
            }
            insert.executeBatch();

            // After five runs, the driver prepares the statement and asks for binary results.
            var search = db.prepareStatement("SELECT * FROM vectors ORDER BY embedding <-> ?::vector LIMIT ?");
            for (int run = 0; run < 7; run++) {
                search.setString(1, "[3,1,0,0]");
                search.setInt(2, 1);
                var row = search.executeQuery();
                row.next();
                System.out.println(row.getString(1) + " " + row.getObject(2) + " " + row.getMetaData().getColumnTypeName(2));
            }

            db.setAutoCommit(false);
            var cursor = db.createStatement();
            cursor.setFetchSize(2);
            print(cursor.executeQuery("SELECT key FROM vectors"), "key");
            db.setAutoCommit(true);

            print(db.getMetaData().getTables(null, null, "%", new String[] {"TABLE"}), "TABLE_NAME");
            print(db.getMetaData().getColumns(null, null, "kv", "%"), "TYPE_NAME");
            try {
                db.createStatement().execute("CREATE TABLE t (a int)");
            } catch (SQLException error) {
                System.out.println(error.getSQLState() + " " + db.isValid(60));
            }
        }
    }

    private static void print(ResultSet rows, String column) throws SQLException {
        var line = new StringJoiner(" ");
        while (rows.next()) line.add(rows.getString(column));
        System.out.println(line);
    }
}
