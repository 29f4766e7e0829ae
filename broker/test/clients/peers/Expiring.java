import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An idempotent producer in an outage: `broker topic values...`. It writes the values, prints
 * "ready", and waits for a byte of input. Then it sends a record that is meant to expire, and a
 * second one shortly before that happens. It prints the outcome of each.
 */
public class Expiring {
  private static final int DELIVERY_MS = 40_000;
  /** The second record outlives the first by this time, which is well below a minute. */
  private static final int LATER_MS = 28_000;

  public static void main(String[] args) throws Exception {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", args[0], "delivery.timeout.ms", DELIVERY_MS, "linger.ms", 0);
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(config, text, text)) {
      for (int i = 2; i < args.length; i++) {
        producer.send(new ProducerRecord<>(args[1], args[i])).get();
      }
      System.out.println("ready");
      System.in.read();
      send(producer, args[1], "expires");
      Thread.sleep(LATER_MS);
      send(producer, args[1], "behind");
    }
  }

  static void send(KafkaProducer<String, String> producer, String topic, String value) {
    producer.send(new ProducerRecord<>(topic, value), (written, error) ->
        System.out.println(value + ": " + (error == null ? "written" : "failed")));
  }
}
