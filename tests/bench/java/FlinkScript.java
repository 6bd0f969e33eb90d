import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/**
 * Runs a script that ends with an INSERT on Flink, in this JVM. The arguments are the script's path
 * and settings as KEY=VALUE. It prints the CPU time that starting and planning took, in ms, and a
 * marker when the job has finished. It exits when its standard input ends, so that the caller can
 * read its use of resources first.
 */
public class FlinkScript {
    public static void main(String[] arguments) throws Exception {
        Configuration configuration = new Configuration();
        for (int index = 1; index < arguments.length; index++) {
            String[] setting = arguments[index].split("=", 2);
            configuration.setString(setting[0], setting[1]);
        }
        TableEnvironment tables = TableEnvironment.create(
                EnvironmentSettings.newInstance().withConfiguration(configuration).build());
        TableResult last = null;
        for (String statement : Files.readString(Path.of(arguments[0])).strip().split(";")) {
            last = tables.executeSql(statement);
        }
        System.out.println(ProcessHandle.current().info().totalCpuDuration().get().toMillis());
        last.await();
        System.out.println("{\"marker\":\"finished\"}");
        System.in.readAllBytes();
        System.exit(0);
    }
}
