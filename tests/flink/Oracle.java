import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.calcite.rel.RelNode;
import org.apache.calcite.rel.core.Project;
import org.apache.calcite.rel.core.Values;
import org.apache.calcite.rex.RexLiteral;
import org.apache.calcite.rex.RexNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.Table;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.planner.codegen.ExpressionReducer;
import org.apache.flink.table.planner.operations.PlannerQueryOperation;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.CloseableIterator;
import org.codehaus.commons.compiler.CompileException;

/**
 * Evaluates queries of one STRING column in Flink. Each line of input is a JSON object with "zone"
 * and "query", and perhaps "statements" that precede it. Each line of output is one with "rows" or
 * with "error". An error is also "refused" if Flink cannot plan or compile the query.
 */
public class Oracle {
    private final TableEnvironment flink =
            TableEnvironment.create(EnvironmentSettings.inStreamingMode());

    public static void main(String[] arguments) throws Exception {
        var json = new ObjectMapper();
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        var oracle = new Oracle();
        oracle.flink.getConfig().set("parallelism.default", "1");
        for (String line; (line = in.readLine()) != null; ) {
            out.println(json.writeValueAsString(oracle.answer(json.readTree(line))));
        }
        System.exit(0);
    }

    private Map<String, Object> answer(JsonNode question) {
        var answer = new LinkedHashMap<String, Object>();
        boolean started = false;
        try {
            flink.getConfig().setLocalTimeZone(ZoneId.of(question.get("zone").asText()));
            for (JsonNode statement : question.path("statements")) {
                flink.executeSql(statement.asText());
            }
            Table table = flink.sqlQuery(question.get("query").asText());
            RexLiteral constant = fold(table);
            var rows = new ArrayList<String>();
            if (constant == null) {
                TableResult job = table.execute();
                started = true;
                collect(job, rows);
            } else {
                rows.add(constant.getValueAs(String.class));
            }
            answer.put("rows", rows);
        } catch (Exception | AssertionError | LinkageError error) {
            Throwable cause = error;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            answer.put("error", String.valueOf(cause).lines().findFirst().orElse(""));
            if (!started || cause instanceof CompileException) {
                answer.put("refused", true);
            }
        }
        return answer;
    }

    /**
     * Evaluates a constant with Flink's constant folding, which generates the same code as a job
     * and takes a fraction of its time. Returns null if the query needs a job.
     */
    private RexLiteral fold(Table table) {
        RelNode plan = ((PlannerQueryOperation) table.getQueryOperation()).getCalciteTree();
        if (!(plan instanceof Project project) || !(project.getInput() instanceof Values values)) {
            return null;
        }
        if (values.getTuples().size() != 1) {
            return null;
        }
        var folded = new ArrayList<RexNode>();
        try {
            new ExpressionReducer(flink.getConfig(), Oracle.class.getClassLoader(), true)
                    .reduce(plan.getCluster().getRexBuilder(), project.getProjects(), folded);
        } catch (RuntimeException | AssertionError needsAJob) {
            return null;
        }
        return folded.get(0) instanceof RexLiteral literal ? literal : null;
    }

    /** Applies the changes that a streaming job emits to the rows. */
    private static void collect(TableResult job, List<String> rows) throws Exception {
        try (CloseableIterator<Row> changes = job.collect()) {
            while (changes.hasNext()) {
                Row change = changes.next();
                String value = (String) change.getField(0);
                if (change.getKind() == RowKind.INSERT || change.getKind() == RowKind.UPDATE_AFTER) {
                    rows.add(value);
                } else {
                    rows.remove(value);
                }
            }
        }
    }
}
