// Writes and reads numbered records with Java's clients: java Client.java SETTINGS TOPIC COUNT
//
// The group has the topic's name. After half of the records were written and read, the program prints "half" and waits
// for a line. It ends with "read all", or prints the class of an exception and fails.

import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

public class Client {
    public static void main(String[] words) throws Exception {
        var settings = new Properties();
        settings.load(new FileReader(words[0]));
        String topic = words[1];
        int count = Integer.parseInt(words[2]);
        settings.put("group.id", topic);
        settings.put("auto.offset.reset", "earliest");
        try (var producer = new KafkaProducer<>(settings, new IntegerSerializer(), new IntegerSerializer());
                var consumer = new KafkaConsumer<>(settings, new IntegerDeserializer(), new IntegerDeserializer())) {
            consumer.subscribe(List.of(topic));
            exchange(producer, consumer, topic, 0, count / 2);
            System.out.println("half");
            System.in.read();
            exchange(producer, consumer, topic, count / 2, count);
            System.out.println("read all");
        } catch (Exception error) {
            for (Throwable cause = error; cause != null; cause = cause.getCause()) {
                System.out.println(cause);
            }
            System.exit(1);
        }
    }

    static void exchange(
            KafkaProducer<Integer, Integer> producer, KafkaConsumer<Integer, Integer> consumer, String topic, int first, int end)
            throws Exception {
        for (int number = first; number < end; number++) {
            producer.send(new ProducerRecord<>(topic, 0, null, number)).get();
        }
        for (int next = first; next < end; ) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                if (record.value() != next++) {
                    throw new IllegalStateException("expected the record " + (next - 1) + ", found " + record.value());
                }
            }
        }
        consumer.commitSync();
    }
}
