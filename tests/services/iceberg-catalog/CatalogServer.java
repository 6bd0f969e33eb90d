import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import jakarta.servlet.http.*;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.*;
import org.apache.iceberg.*;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.exceptions.*;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.*;
import org.eclipse.jetty.ee10.servlet.*;
import org.eclipse.jetty.server.Server;
import software.amazon.awssdk.services.s3.model.NoSuchKeyException;

/**
 * Apache's REST catalog on loopback. A POST to /engine runs a command of {@link Engine}, so that the
 * tests need only one JVM. The arguments are the port and the catalog's properties as KEY=VALUE.
 */
public class CatalogServer extends HttpServlet {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final JdbcCatalog CATALOG = new JdbcCatalog();
    private static final Map<String, String> PROPERTIES = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        for (int index = 1; index < arguments.length; index++) {
            String[] property = arguments[index].split("=", 2);
            PROPERTIES.put(property[0], property[1]);
        }
        CATALOG.initialize("test", PROPERTIES);
        var context = new ServletContextHandler();
        context.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(CATALOG))), "/*");
        context.addServlet(new ServletHolder(new CatalogServer()), "/engine");
        var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])));
        server.setHandler(context);
        server.start();
        System.in.readAllBytes();
        System.exit(0);
    }

    /** Loads a table by its name in the catalog, or by the location of a metadata file. */
    private static Table load(String name) {
        if (!name.startsWith("s3://")) {
            return CATALOG.loadTable(TableIdentifier.parse(name));
        }
        var files = CatalogUtil.loadFileIO(PROPERTIES.get("io-impl"), PROPERTIES, null);
        return new BaseTable(new StaticTableOperations(name, files), name);
    }

    private static int status(Throwable error) {
        if (error instanceof CommitFailedException || error instanceof ValidationException) {
            return 409;
        }
        // An expiry that is retried after another writer's still counts the snapshots that are gone.
        if (String.valueOf(error.getMessage()).startsWith("arraySize cannot be negative")) {
            return 409;
        }
        if (error instanceof NotFoundException || error instanceof NoSuchKeyException) {
            return 410;
        }
        return error.getCause() == null ? 500 : status(error.getCause());
    }

    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
        try {
            JsonNode command = JSON.readTree(request.getInputStream());
            byte[] answer = JSON.writeValueAsBytes(new Engine(load(command.get("table").asText())).run(command));
            response.getOutputStream().write(answer);
        } catch (Exception error) {
            response.setStatus(status(error));
            error.printStackTrace(response.getWriter());
        }
    }
}
