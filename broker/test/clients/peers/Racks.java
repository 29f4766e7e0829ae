import java.time.Duration;
import java.util.ArrayList;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Java's clients with a rack: `broker topic rack count otherTopic`. It reads so many records, and
 * writes as many to the other topic. It prints the number read, and the partitions written to.
 */
public class Racks {
  public static void main(String[] args) throws Exception {
    int count = Integer.parseInt(args[3]);
    int read = consume(args[0], args[1], args[2], count);
    System.out.println("[" + read + ", " + produce(args[0], args[4], args[2], count) + "]");
  }

  static int consume(String broker, String topic, String rack, int count) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", broker, "client.rack", rack, "auto.offset.reset", "earliest");
    var text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(config, text, text)) {
      consumer.assign(consumer.partitionsFor(topic).stream()
          .map(info -> new TopicPartition(topic, info.partition()))
          .toList());
      int read = 0;
      while (read < count) read += consumer.poll(Duration.ofMillis(100)).count();
      return read;
    }
  }

  static TreeSet<Integer> produce(String broker, String topic, String rack, int count)
      throws Exception {
    // With small batches it chooses a partition often.
    Map<String, Object> config = Map.of(
        "bootstrap.servers", broker, "client.rack", rack, "partitioner.rack.aware", true,
        "batch.size", 1000);
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(config, text, text)) {
      var answers = new ArrayList<Future<RecordMetadata>>();
      for (int i = 0; i < count; i++) {
        answers.add(producer.send(new ProducerRecord<>(topic, "x".repeat(100))));
      }
      var partitions = new TreeSet<Integer>();
      for (var answer : answers) partitions.add(answer.get().partition());
      return partitions;
    }
  }
}
