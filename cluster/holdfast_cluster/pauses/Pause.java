// Kafka's Java producer or consumer for cluster/dev/pauses. Arguments: the role, a name, and settings as KEY=VALUE.
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Pause {
    public static void main(String[] arguments) throws InterruptedException {
        var settings = new Properties();
        for (var pair : List.of(arguments).subList(2, arguments.length)) {
            settings.put(pair.split("=")[0], pair.split("=")[1]);
        }
        if (arguments[0].equals("producer")) {
            var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
            while (true) {
                producer.send(new ProducerRecord<>(arguments[1], "message"), (stored, error) -> {
                    if (error == null) System.out.println("progress");
                });
                Thread.sleep(200);
            }
        }
        settings.put("group.id", arguments[1]);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("feed"));
        while (true) {
            if (!consumer.poll(Duration.ofSeconds(1)).isEmpty()) System.out.println("progress");
        }
    }
}
