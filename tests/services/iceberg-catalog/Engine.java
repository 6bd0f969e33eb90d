import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.util.*;
import org.apache.iceberg.*;
import org.apache.iceberg.data.*;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.deletes.*;
import org.apache.iceberg.expressions.*;
import org.apache.iceberg.io.*;
import org.apache.iceberg.types.*;
import org.apache.iceberg.util.*;

/** Reads and changes one table with Apache's library. iceberg_catalog.py describes the commands. */
class Engine {
    private final Table table;
    private final boolean isFormat3;

    Engine(Table table) {
        this.table = table;
        isFormat3 = TableUtil.formatVersion(table) >= 3;
    }

    Object run(JsonNode command) throws IOException {
        String name = command.path("name").asText();
        switch (command.get("do").asText()) {
            case "read" -> {
                return read(command);
            }
            case "plan" -> {
                return plan(filter(command)).stream().map(task -> task.file().location()).toList();
            }
            case "append" -> {
                var append = table.newAppend();
                write(table.schema(), records(table.schema(), command.get("rows"))).forEach(append::appendFile);
                append.commit();
            }
            case "change" -> change(command);
            case "compact" -> compact();
            case "merge-manifests" -> table.rewriteManifests().clusterBy(file -> 0).commit();
            case "expire" -> table.expireSnapshots()
                    .expireOlderThan(Long.MAX_VALUE).retainLast(command.get("keep").asInt()).commit();
            case "tag" -> table.manageSnapshots().createTag(name, table.currentSnapshot().snapshotId()).commit();
            case "branch" -> table.manageSnapshots().createBranch(name).commit();
            case "partition" -> table.updateSpec().addField(name).commit();
            case "add-column" -> {
                Type type = Types.fromTypeName(command.get("type").asText());
                Object value = SingleValueParser.fromJson(type, command.get("default"));
                table.updateSchema().addColumn(name, type, value == null ? null : Expressions.lit(value)).commit();
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
        return null;
    }

    private static <T> List<T> collect(CloseableIterable<T> items) throws IOException {
        try (items) {
            var list = new ArrayList<T>();
            items.forEach(list::add);
            return list;
        }
    }

    private static List<Record> records(Schema schema, JsonNode rows) {
        var records = new ArrayList<Record>();
        rows.forEach(row -> records.add(Values.record(schema.asStruct(), row)));
        return records;
    }

    private Expression filter(JsonNode command) {
        if (!command.has("column")) {
            return Expressions.alwaysTrue();
        }
        String column = command.get("column").asText();
        Object value = SingleValueParser.fromJson(table.schema().findType(column), command.get("equals"));
        return value == null ? Expressions.isNull(column) : Expressions.equal(column, value);
    }

    private List<FileScanTask> plan(Expression filter) throws IOException {
        return collect(table.newScan().filter(filter).planFiles());
    }

    private List<Object> read(JsonNode command) throws IOException {
        var scan = IcebergGenerics.read(table).where(filter(command));
        Schema stored = table.schema();
        if (command.has("snapshot")) {
            scan.useSnapshot(command.get("snapshot").asLong());
            stored = SnapshotUtil.schemaFor(table, command.get("snapshot").asLong());
        }
        Schema schema = command.has("lineage") ? MetadataColumns.schemaWithRowLineage(stored) : stored;
        return collect(scan.project(schema).build()).stream().map(row -> Values.format(schema.asStruct(), row)).toList();
    }

    private OutputFileFactory names(FileFormat format) {
        return OutputFileFactory.builderFor(table, 0, 0).format(format).build();
    }

    private PartitionKey partition(PartitionSpec spec, Schema schema, Record row) {
        var key = new PartitionKey(spec, schema);
        key.partition(new InternalRecordWrapper(schema.asStruct()).wrap(row));
        return spec.isPartitioned() ? key : null;
    }

    private List<DataFile> write(Schema schema, List<Record> rows) throws IOException {
        var writers = new GenericFileWriterFactory.Builder(table).dataSchema(schema).build();
        var writer = new FanoutDataWriter<>(writers, names(FileFormat.PARQUET), table.io(), Long.MAX_VALUE);
        try (writer) {
            rows.forEach(row -> writer.write(row, table.spec(), partition(table.spec(), schema, row)));
        }
        return writer.result().dataFiles();
    }

    private void change(JsonNode command) throws IOException {
        RowDelta delta = table.newRowDelta().validateFromSnapshot(table.currentSnapshot().snapshotId());
        write(table.schema(), records(table.schema(), command.path("rows"))).forEach(delta::addRows);
        DeleteWriteResult deletes = command.has("ids") ? deletePositions(command.get("ids")) : deleteEqual(command);
        deletes.deleteFiles().forEach(delta::addDeletes);
        deletes.rewrittenDeleteFiles().forEach(delta::removeDeletes);
        delta.validateDataFilesExist(deletes.referencedDataFiles()).validateDeletedFiles().commit();
    }

    private DeleteWriteResult deleteEqual(JsonNode command) throws IOException {
        var columns = new ArrayList<String>();
        command.get("by").forEach(column -> columns.add(column.asText()));
        Schema key = table.schema().select(columns);
        PartitionSpec spec = table.specs().get(command.path("spec").asInt(table.spec().specId()));
        var writers = new GenericFileWriterFactory.Builder(table).equalityDeleteRowSchema(key)
                .equalityFieldIds(key.columns().stream().mapToInt(Types.NestedField::fieldId).toArray()).build();
        var writer = new ClusteredEqualityDeleteWriter<>(writers, names(FileFormat.PARQUET), table.io(), Long.MAX_VALUE);
        try (writer) {
            for (JsonNode row : command.get("keys")) {
                var partition = partition(spec, table.schema(), Values.record(table.schema().asStruct(), row));
                writer.write(Values.record(key.asStruct(), row), spec, partition);
            }
        }
        return writer.result();
    }

    /** Writes deletion vectors in format 3, and otherwise one delete file for each partition. */
    private DeleteWriteResult deletePositions(JsonNode ids) throws IOException {
        var wanted = new HashSet<String>();
        ids.forEach(id -> wanted.add(id.asText()));
        var tasks = new HashMap<String, FileScanTask>();
        plan(Expressions.alwaysTrue()).forEach(task -> tasks.put(task.file().location(), task));
        PartitioningWriter<PositionDelete<Record>, DeleteWriteResult> writer = isFormat3
                ? new PartitioningDVWriter<>(names(FileFormat.PUFFIN), path -> deleted(tasks.get(path.toString())))
                : new FanoutPositionOnlyDeleteWriter<>(new GenericFileWriterFactory.Builder(table).build(),
                        names(FileFormat.PARQUET), table.io(), Long.MAX_VALUE, DeleteGranularity.PARTITION);
        var places = new Schema(table.schema().findField("id"), MetadataColumns.FILE_PATH, MetadataColumns.ROW_POSITION);
        try (writer) {
            for (Record row : collect(IcebergGenerics.read(table).project(places).build())) {
                if (wanted.contains(String.valueOf(row.get(0)))) {
                    FileScanTask task = tasks.get(row.get(1).toString());
                    var delete = PositionDelete.<Record>create().set(task.file().location(), (Long) row.get(2));
                    writer.write(delete, task.spec(), task.partition());
                }
            }
        }
        return writer.result();
    }

    private PositionDeleteIndex deleted(FileScanTask task) {
        var files = task.deletes().stream().filter(file -> file.content() == FileContent.POSITION_DELETES).toList();
        var loader = new BaseDeleteLoader(file -> table.io().newInputFile(file.location()));
        return files.isEmpty() ? null : loader.loadPositionDeletes(files, task.file().location());
    }

    /** Rewrites all files. The rows are shuffled, so that a stale position names another row. */
    private void compact() throws IOException {
        Snapshot start = table.currentSnapshot();
        var rewrite = table.newRewrite().validateFromSnapshot(start.snapshotId()).dataSequenceNumber(start.sequenceNumber());
        plan(Expressions.alwaysTrue()).forEach(task -> rewrite.deleteFile(task.file()));
        Schema schema = isFormat3 ? MetadataColumns.schemaWithRowLineage(table.schema()) : table.schema();
        List<Record> rows = collect(IcebergGenerics.read(table).project(schema).build());
        Collections.shuffle(rows, new Random(start.sequenceNumber()));
        write(schema, rows).forEach(rewrite::addFile);
        rewrite.commit();
    }
}
