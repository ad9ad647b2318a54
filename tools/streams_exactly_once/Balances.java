import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** Writes the balance of an account after each payment. Arguments: the brokers, and the directory for the state. */
public class Balances {
    public static void main(String[] arguments) throws InterruptedException {
        Properties config = new Properties();
        config.put("bootstrap.servers", arguments[0]);
        config.put("state.dir", arguments[1]);
        config.put("application.id", "balances");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("statestore.cache.max.bytes", 0); // each payment has its own output
        config.put("commit.interval.ms", 500);
        config.put("session.timeout.ms", 6000);
        config.put("heartbeat.interval.ms", 1000);
        config.put("linger.ms", 5);
        config.put("enable.metrics.push", false);

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("payments")
            .groupBy((customer, amount) -> "account of " + customer) // through a repartition topic
            .reduce((balance, amount) -> {
                LockSupport.parkNanos(1_000_000); // so that a kill finds a transaction open
                return Long.toString(Long.parseLong(balance) + Long.parseLong(amount));
            })
            .toStream()
            .to("balances");

        CountDownLatch failed = new CountDownLatch(1);
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.ERROR) failed.countDown();
        });
        streams.start();
        failed.await();
        System.exit(1);
    }
}
