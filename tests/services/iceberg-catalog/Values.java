import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.TextNode;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.*;
import java.util.*;
import org.apache.iceberg.data.GenericRecord;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.types.*;
import org.apache.iceberg.util.ByteBuffers;

/** Converts between JSON and the values of Iceberg's generic records. */
class Values {
    /** A struct is an object, or an array of its first fields. Other fields are NULL. */
    static Record record(Types.StructType type, JsonNode json) {
        Record record = GenericRecord.create(type);
        for (int index = 0; index < record.size(); index++) {
            var field = type.fields().get(index);
            record.set(index, parse(field.type(), json.isArray() ? json.get(index) : json.get(field.name())));
        }
        return record;
    }

    static Object parse(Type type, JsonNode json) {
        if (json == null || json.isNull()) {
            return null;
        }
        String text = json.asText();
        return switch (type.typeId()) {
            case BOOLEAN -> json.asBoolean();
            case INTEGER -> Integer.valueOf(text);
            case LONG -> Long.valueOf(text);
            case FLOAT -> Float.valueOf(text);
            case DOUBLE -> Double.valueOf(text);
            case DECIMAL -> new BigDecimal(text);
            case DATE -> LocalDate.parse(text);
            case TIME -> LocalTime.parse(text);
            case TIMESTAMP, TIMESTAMP_NANO ->
                    type.toString().contains("tz") ? OffsetDateTime.parse(text) : LocalDateTime.parse(text);
            case UUID -> UUID.fromString(text);
            case FIXED -> HexFormat.of().parseHex(text);
            case BINARY -> ByteBuffer.wrap(HexFormat.of().parseHex(text));
            case STRUCT -> record(type.asStructType(), json);
            case LIST -> {
                var list = new ArrayList<>();
                json.forEach(element -> list.add(parse(type.asListType().elementType(), element)));
                yield list;
            }
            case MAP -> {
                var map = new LinkedHashMap<>();
                json.properties().forEach(entry -> map.put(
                        parse(type.asMapType().keyType(), new TextNode(entry.getKey())),
                        parse(type.asMapType().valueType(), entry.getValue())));
                yield map;
            }
            default -> text;
        };
    }

    /** A value that JSON lacks becomes an object with its "$type" and its "text". */
    static Object format(Type type, Object value) {
        if (value == null) {
            return null;
        }
        var object = new LinkedHashMap<>();
        switch (type.typeId()) {
            case BOOLEAN, INTEGER, LONG, STRING -> {
                return value;
            }
            case LIST -> {
                Type elementType = type.asListType().elementType();
                return ((List<?>) value).stream().map(element -> format(elementType, element)).toList();
            }
            case STRUCT -> type.asStructType().fields().forEach(
                    field -> object.put(field.name(), format(field.type(), ((Record) value).getField(field.name()))));
            case MAP -> ((Map<?, ?>) value).forEach(
                    (key, entry) -> object.put(key, format(type.asMapType().valueType(), entry)));
            default -> {
                Object plain = value instanceof ByteBuffer buffer ? ByteBuffers.toByteArray(buffer) : value;
                object.put("$type", type.typeId());
                object.put("text", plain instanceof byte[] bytes ? HexFormat.of().formatHex(bytes) : plain.toString());
            }
        }
        return object;
    }
}
