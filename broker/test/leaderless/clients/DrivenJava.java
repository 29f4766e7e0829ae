import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Java's client, for driver.ts. */
public class DrivenJava {
  static final Map<String, KafkaProducer<String, String>> producers = new ConcurrentHashMap<>();
  static final Set<String> closed = ConcurrentHashMap.newKeySet();

  public static void main(String[] args) {
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
      String[] w = line.split(" ");
      switch (w[1]) {
        case "open" -> new Thread(() -> open(w[0], w[2], w[3], Integer.parseInt(w[4]))).start();
        case "send" -> send(w[0], w[2], Integer.parseInt(w[3]), w[4]);
        case "follow" -> new Thread(() -> follow(w[0], w[2], w[3], Integer.parseInt(w[4]))).start();
        case "search" -> new Thread(() -> search(w[0], w[2], w[3], Long.parseLong(w[4]))).start();
        default -> close(w[0]);
      }
    });
    System.exit(0);
  }

  static void open(String id, String servers, String topic, int timeoutMs) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", servers, "metadata.max.age.ms", 300, "linger.ms", 5,
        "delivery.timeout.ms", timeoutMs, "request.timeout.ms", timeoutMs - 100);
    producers.put(id, new KafkaProducer<>(config, new StringSerializer(), new StringSerializer()));
    producers.get(id).partitionsFor(topic);
    System.out.println(id + " ready");
  }

  static void send(String id, String topic, int partition, String value) {
    try {
      producers.get(id).send(new ProducerRecord<>(topic, partition, null, value), (at, error) -> {
        if (error == null) System.out.println(id + " ok " + value + " " + at.offset());
        else System.out.println(id + " fail " + value + " " + error.getClass().getSimpleName());
      });
    } catch (RuntimeException error) {
      System.out.println(id + " fatal " + error);
    }
  }

  static void follow(String id, String servers, String topic, int count) {
    try (var consumer = newConsumer(servers)) {
      consumer.assign(IntStream.range(0, count).mapToObj(p -> new TopicPartition(topic, p)).toList());
      while (!closed.contains(id)) {
        for (var record : consumer.poll(Duration.ofMillis(200))) {
          String place = record.partition() + " " + record.offset() + " " + record.timestamp();
          System.out.println(id + " record " + record.value() + " " + place);
        }
      }
    }
  }

  static void search(String id, String servers, String topic, long timestamp) {
    try (var consumer = newConsumer(servers)) {
      var partition = new TopicPartition(topic, 0);
      var found = consumer.offsetsForTimes(Map.of(partition, timestamp)).get(partition);
      System.out.println(id + " offset " + (found == null ? -1 : found.offset()));
    }
  }

  static void close(String id) {
    closed.add(id);
    if (producers.containsKey(id)) producers.remove(id).close(Duration.ZERO);
  }

  static KafkaConsumer<String, String> newConsumer(String servers) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", servers, "auto.offset.reset", "earliest", "metadata.max.age.ms", 500);
    return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
  }
}
