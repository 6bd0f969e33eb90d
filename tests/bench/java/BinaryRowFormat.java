import java.io.IOException;
import java.util.Collections;
import java.util.Set;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.connector.file.src.FileSourceSplit;
import org.apache.flink.connector.file.src.impl.StreamFormatAdapter;
import org.apache.flink.connector.file.src.reader.BulkFormat;
import org.apache.flink.connector.file.src.reader.SimpleStreamFormat;
import org.apache.flink.connector.file.src.reader.StreamFormat;
import org.apache.flink.connector.file.table.factories.BulkReaderFormatFactory;
import org.apache.flink.connector.file.table.format.BulkDecodingFormat;
import org.apache.flink.core.fs.FSDataInputStream;
import org.apache.flink.core.memory.MemorySegment;
import org.apache.flink.core.memory.MemorySegmentFactory;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.Projection;
import org.apache.flink.table.connector.format.ProjectableDecodingFormat;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.data.binary.BinaryStringData;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;

/**
 * The file format "binary-rows", which needs almost no parsing. A row is its fields in order, and
 * none is NULL. BIGINT and TIMESTAMP(3), in milliseconds since 1970, take 8 bytes. A string is a
 * length of 2 bytes and its bytes. Numbers are little-endian. Strings are not copied: they are
 * views of the block that was read.
 */
public final class BinaryRowFormat implements BulkReaderFormatFactory {
    @Override
    public String factoryIdentifier() {
        return "binary-rows";
    }

    @Override
    public Set<ConfigOption<?>> requiredOptions() {
        return Collections.emptySet();
    }

    @Override
    public Set<ConfigOption<?>> optionalOptions() {
        return Collections.emptySet();
    }

    @Override
    public BulkDecodingFormat<RowData> createDecodingFormat(
            DynamicTableFactory.Context context, ReadableConfig options) {
        return new Decoding();
    }

    private static final class Decoding
            implements BulkDecodingFormat<RowData>,
                    ProjectableDecodingFormat<BulkFormat<RowData, FileSourceSplit>> {
        @Override
        public ChangelogMode getChangelogMode() {
            return ChangelogMode.insertOnly();
        }

        @Override
        public BulkFormat<RowData, FileSourceSplit> createRuntimeDecoder(
                DynamicTableSource.Context context, DataType physical, int[][] projections) {
            DataType produced = Projection.of(projections).project(physical);
            RowType row = (RowType) physical.getLogicalType();
            int n = row.getFieldCount();
            byte[] kinds = new byte[n];
            int[] target = new int[n];
            for (int i = 0; i < n; i++) {
                kinds[i] = kind(row.getTypeAt(i));
                target[i] = -1;
            }
            for (int i = 0; i < projections.length; i++) {
                target[projections[i][0]] = i;
            }
            TypeInformation<RowData> info = context.createTypeInformation(produced);
            return new StreamFormatAdapter<>(new Format(kinds, target, projections.length, info));
        }

        private static byte kind(LogicalType type) {
            switch (type.getTypeRoot()) {
                case BIGINT:
                    return 'i';
                case TIMESTAMP_WITHOUT_TIME_ZONE:
                    return 't';
                case VARCHAR:
                    return 's';
                default:
                    throw new IllegalArgumentException("binary-rows has no " + type);
            }
        }
    }

    private static final class Format extends SimpleStreamFormat<RowData> {
        private static final long serialVersionUID = 1L;
        private final byte[] kinds;
        private final int[] target;
        private final int width;
        private final TypeInformation<RowData> info;

        Format(byte[] kinds, int[] target, int width, TypeInformation<RowData> info) {
            this.kinds = kinds;
            this.target = target;
            this.width = width;
            this.info = info;
        }

        @Override
        public StreamFormat.Reader<RowData> createReader(Configuration c, FSDataInputStream in) {
            return new Rows(kinds, target, width, in);
        }

        @Override
        public TypeInformation<RowData> getProducedType() {
            return info;
        }
    }

    /** `target` has the position of each stored field in the projected row, or -1. */
    private static final class Rows implements StreamFormat.Reader<RowData> {
        private static final int BLOCK = 256 * 1024;
        private static final int MAX_ROW = 4096;
        private final byte[] kinds;
        private final int[] target;
        private final int width;
        private final FSDataInputStream in;
        private MemorySegment segment;
        private MemorySegment[] segments;
        private int pos;
        private int limit;
        private boolean ended;

        Rows(byte[] kinds, int[] target, int width, FSDataInputStream in) {
            this.kinds = kinds;
            this.target = target;
            this.width = width;
            this.in = in;
        }

        /** Starts a new block with the unread bytes. Rows may still refer to the old block. */
        private void fill() throws IOException {
            byte[] block = new byte[BLOCK];
            int have = limit - pos;
            if (have > 0) {
                segment.get(pos, block, 0, have);
            }
            while (have < BLOCK) {
                int got = in.read(block, have, BLOCK - have);
                if (got < 0) {
                    ended = true;
                    break;
                }
                have += got;
            }
            segment = MemorySegmentFactory.wrap(block);
            segments = new MemorySegment[] {segment};
            pos = 0;
            limit = have;
        }

        @Override
        public RowData read() throws IOException {
            if (limit - pos < MAX_ROW && !ended) {
                fill();
            }
            if (pos == limit) {
                return null;
            }
            GenericRowData row = new GenericRowData(width);
            int p = pos;
            for (int i = 0; i < kinds.length; i++) {
                int to = target[i];
                if (kinds[i] == 's') {
                    int length = segment.getShortLittleEndian(p) & 0xffff;
                    p += 2;
                    if (to >= 0) {
                        row.setField(to, BinaryStringData.fromAddress(segments, p, length));
                    }
                    p += length;
                } else {
                    if (to >= 0) {
                        long v = segment.getLongLittleEndian(p);
                        row.setField(
                                to, kinds[i] == 'i' ? (Object) v : TimestampData.fromEpochMillis(v));
                    }
                    p += 8;
                }
            }
            pos = p;
            return row;
        }

        @Override
        public void close() throws IOException {
            in.close();
        }
    }
}
