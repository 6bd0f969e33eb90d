import java.sql.*;
import java.util.StringJoiner;

/** Prints the metadata and the rows that pgJDBC reads. The argument is the URL. */
public class Metadata {
    public static void main(String[] arguments) throws SQLException {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            DatabaseMetaData data = connection.getMetaData();
            String database = connection.getCatalog(), schema = connection.getSchema();
            String[] types = {"TABLE", "VIEW", "MATERIALIZED VIEW"};
            print("schemas", data.getSchemas(), "TABLE_SCHEM");
            print("tables", data.getTables(database, schema, "%", types), "TABLE_NAME", "TABLE_TYPE", "REMARKS");
            print("columns", data.getColumns(null, null, "orders", "%"),
                "ORDINAL_POSITION", "COLUMN_NAME", "TYPE_NAME", "IS_NULLABLE");
            print("digits", data.getColumns(null, schema, "prices", "%"), "COLUMN_NAME", "COLUMN_SIZE", "DECIMAL_DIGITS");
            print("keys", data.getPrimaryKeys(null, schema, null), "TABLE_NAME", "COLUMN_NAME", "KEY_SEQ");
            print("indexes", data.getIndexInfo(null, schema, "orders", true, true), "INDEX_NAME", "COLUMN_NAME");
            print("foreign keys", data.getImportedKeys(null, schema, "orders"), "FK_NAME");

            // After five runs, the driver prepares the statement on the server and asks for binary values.
            PreparedStatement query = connection.prepareStatement("SELECT id, price, ts FROM public.orders WHERE id = ?");
            for (int run = 0; run < 8; run++) {
                query.setLong(1, 1 + run % 2);
                print("row", query.executeQuery(), "id", "price", "ts");
            }
        }
    }

    private static void print(String title, ResultSet rows, String... columns) throws SQLException {
        StringJoiner line = new StringJoiner("; ", title + ": ", "");
        while (rows.next()) {
            StringJoiner row = new StringJoiner(" ");
            for (String column : columns) {
                row.add(rows.getString(column));
            }
            line.add(row.toString());
        }
        System.out.println(line);
    }
}
