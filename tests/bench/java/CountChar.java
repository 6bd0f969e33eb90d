import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.functions.ScalarFunction;

/** The function count_char of q14: how often the first byte of `c` occurs in `text`. */
public final class CountChar extends ScalarFunction {
    public long eval(
            @DataTypeHint("STRING") StringData text, @DataTypeHint("STRING") StringData c) {
        if (text == null) {
            return 0;
        }
        byte wanted = c.toBytes()[0];
        long count = 0;
        for (byte b : text.toBytes()) {
            count += b == wanted ? 1 : 0;
        }
        return count;
    }
}
