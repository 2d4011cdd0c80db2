import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.CloseableIterator;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends a file of messages to a topic, runs the SQL recipe of a page of the docs in Flink, and prints the resulting rows.
 * The arguments are the page and the file. TIDEWIRE_KAFKA is the address of the broker.
 */
public class Flink {
    private static final String BOUNDED = " /*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */";

    public static void main(String[] files) throws Exception {
        String brokers = System.getenv("TIDEWIRE_KAFKA");
        send(brokers, Path.of(files[1]));
        Matcher recipe = Pattern.compile("```sql\n(SET '(.*?)' = '(.*?)';)\\s*(CREATE TABLE .*?);", Pattern.DOTALL)
            .matcher(Files.readString(Path.of(files[0])));
        if (!recipe.find()) {
            throw new IllegalStateException(files[0] + " has no recipe");
        }
        Configuration settings = new Configuration();
        for (String key : List.of("jobmanager.bind-host", "taskmanager.bind-host", "taskmanager.host", "rest.bind-address")) {
            settings.setString(key, "127.0.0.1");
        }
        settings.setString("parallelism.default", "1");
        settings.setString(recipe.group(2), recipe.group(3));
        TableEnvironment flink = TableEnvironment.create(settings);
        flink.executeSql(recipe.group(4).replace("localhost:9092", brokers));
        print(flink, "SELECT * FROM orders" + BOUNDED);
        print(flink, "SELECT city, COUNT(*), SUM(total) FROM orders" + BOUNDED + " GROUP BY city");
    }

    private static void send(String brokers, Path file) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers);
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String line : Files.readAllLines(file)) {
                String[] parts = line.split("\t");
                producer.send(new ProducerRecord<>("orders", parts[0], parts[1].equals("-") ? null : parts[1])).get();
            }
        }
    }

    /** Prints the rows that remain after all updates and retractions. */
    private static void print(TableEnvironment flink, String query) throws Exception {
        List<String> rows = new ArrayList<>();
        try (CloseableIterator<Row> changes = flink.executeSql(query).collect()) {
            changes.forEachRemaining(row -> {
                boolean isAdded = row.getKind() == RowKind.INSERT || row.getKind() == RowKind.UPDATE_AFTER;
                String text = row.toString().substring(2);
                if (isAdded) {
                    rows.add(text);
                } else if (!rows.remove(text)) {
                    throw new IllegalStateException("a row is retracted that was never added: " + text);
                }
            });
        }
        rows.stream().sorted().forEach(System.out::println);
    }
}
