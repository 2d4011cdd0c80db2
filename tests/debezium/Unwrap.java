import io.debezium.transforms.ExtractNewRecordState;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkRecord;

/**
 * Whether the format `flat` is what Debezium's own transform makes of the format `debezium`. The arguments are pairs of files,
 * each with a message in a line: key, value and headers, with tabs between them, and a dash for no value.
 */
public class Unwrap {
    public static void main(String[] files) throws Exception {
        int compared = 0;
        for (int at = 0; at < files.length; at += 2) {
            List<String> expected = unwrapped(Path.of(files[at]), isWithSchemas(files[at + 1]));
            List<String> found = new ArrayList<>();
            for (String line : Files.readAllLines(Path.of(files[at + 1]))) {
                found.add(line.split("\t")[1]);
            }
            for (int line = 0; line < Math.max(expected.size(), found.size()); line++) {
                String wanted = line < expected.size() ? expected.get(line) : "nothing";
                String got = line < found.size() ? found.get(line) : "nothing";
                if (!wanted.equals(got)) {
                    System.err.printf("%s:%d:%n  is      %s%n  wanted  %s%n", files[at + 1], line + 1, got, wanted);
                    System.exit(1);
                }
            }
            compared += found.size();
        }
        System.out.printf("%d messages in flat are what Debezium makes of those in debezium%n", compared);
    }

    private static boolean isWithSchemas(String file) throws Exception {
        return Files.readString(Path.of(file)).contains("\t{\"schema\":");
    }

    /** The values of a file of messages, as a consumer behind the transform gets them. */
    private static List<String> unwrapped(Path file, boolean withSchemas) throws Exception {
        JsonConverter reader = new JsonConverter();
        reader.configure(Map.of("schemas.enable", true), false);
        JsonConverter writer = new JsonConverter();
        writer.configure(Map.of("schemas.enable", withSchemas, "decimal.format", "NUMERIC"), false);
        List<String> values = new ArrayList<>();
        try (ExtractNewRecordState<SinkRecord> transform = new ExtractNewRecordState<>()) {
            transform.configure(Map.of(
                "delete.tombstone.handling.mode", "rewrite-with-tombstone",
                "add.fields", "op,source.ts_ms,source.dot"));
            for (String line : Files.readAllLines(file)) {
                String[] parts = line.split("\t");
                byte[] value = parts[1].equals("-") ? null : parts[1].getBytes(StandardCharsets.UTF_8);
                SchemaAndValue read = reader.toConnectData("orders", value);
                SinkRecord record = transform.apply(
                    new SinkRecord("orders", 0, Schema.STRING_SCHEMA, parts[0], read.schema(), read.value(), 0));
                if (record == null) {
                    values.add("dropped");
                } else if (record.value() == null) {
                    values.add("-");
                } else {
                    byte[] written = writer.fromConnectData("orders", record.valueSchema(), record.value());
                    values.add(new String(written, StandardCharsets.UTF_8));
                }
            }
        }
        return values;
    }
}
