import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A consumer that sessions.test.ts steers, and describes: `broker partitions topic...`. */
public class Steered {
  public static void main(String[] args) throws Exception {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", args[0], "auto.offset.reset", "earliest", "fetch.max.wait.ms", 100,
        "allow.auto.create.topics", false, "metadata.max.age.ms", 500, "client.id", "steered");
    var text = new StringDeserializer();
    var orders = new BufferedReader(new InputStreamReader(System.in));
    try (var consumer = new KafkaConsumer<>(config, text, text)) {
      var partitions = new ArrayList<TopicPartition>();
      for (int i = 2; i < args.length; i++) {
        for (int p = 0; p < Integer.parseInt(args[1]); p++) {
          partitions.add(new TopicPartition(args[i], p));
        }
      }
      consumer.assign(partitions);
      for (;;) {
        try {
          for (var record : consumer.poll(Duration.ofMillis(20))) {
            System.out.println(record.topic() + " " + record.partition() + " " + record.value());
          }
        } catch (TopicAuthorizationException error) {
          System.out.println("denied");
          Thread.sleep(50);
        }
        if (!orders.ready()) continue;
        String[] words = orders.readLine().split(" ");
        var place = new TopicPartition(words[1], Integer.parseInt(words[2]));
        switch (words[0]) {
          case "pause" -> consumer.pause(List.of(place));
          case "resume" -> consumer.resume(List.of(place));
          case "seek" -> consumer.seek(place, Long.parseLong(words[3]));
          default -> consumer.seekToBeginning(
              partitions.stream().filter(one -> one.topic().equals(words[1])).toList());
        }
        System.out.println("done");
      }
    }
  }
}
