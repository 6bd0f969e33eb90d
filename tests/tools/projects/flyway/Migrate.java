import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.MigrationInfo;

/** Runs a command of Flyway. The arguments are the command and the target version. */
public class Migrate {
    public static void main(String[] arguments) {
        Flyway flyway = Flyway.configure()
                .dataSource(System.getenv("JDBC_URL"), null, null)
                .locations("filesystem:migrations")
                .target(arguments[1])
                .load();
        switch (arguments[0]) {
            case "migrate" ->
                System.out.println("> applied " + flyway.migrate().migrationsExecuted);
            case "validate" -> flyway.validate();
            case "info" -> {
                for (MigrationInfo migration : flyway.info().all()) {
                    System.out.println("> " + migration.getVersion() + " " + migration.getState());
                }
            }
            default -> throw new IllegalArgumentException("unknown command " + arguments[0]);
        }
    }
}
