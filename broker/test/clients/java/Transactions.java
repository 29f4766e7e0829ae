import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The calls of JavaClient for transactions. client.ts describes them. */
class Transactions {
  private static Producer<String, String> producerOf(String broker, String id) {
    Map<String, Object> config = Map.of("bootstrap.servers", broker, "transactional.id", id);
    var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    return producer;
  }

  static String transact(String broker, String topic, List<List<String>> steps) {
    var producers = new HashMap<String, Producer<String, String>>();
    try {
      for (var step : steps) {
        var producer = producers.get(step.get(0));
        switch (step.get(1)) {
          case "init" -> producers.put(step.get(0), producerOf(broker, step.get(2)));
          case "begin" -> producer.beginTransaction();
          case "send" -> producer.send(new ProducerRecord<>(topic, step.get(2))).get();
          case "commit" -> producer.commitTransaction();
          default -> producer.abortTransaction();
        }
      }
      return "";
    } catch (Exception error) {
      return error.toString();
    } finally {
      for (var producer : producers.values()) producer.close();
    }
  }

  static void copy(String broker, String from, String to, boolean commits) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", broker,
        "group.id", from,
        "auto.offset.reset", "earliest",
        "enable.auto.commit", false);
    var text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(config, text, text);
        var producer = producerOf(broker, to)) {
      consumer.subscribe(List.of(from));
      var records = ConsumerRecords.<String, String>empty();
      while (records.isEmpty()) records = consumer.poll(Duration.ofMillis(100));
      producer.beginTransaction();
      for (var record : records) producer.send(new ProducerRecord<>(to, record.value()));
      producer.flush();
      producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
      if (commits) producer.commitTransaction();
      else producer.abortTransaction();
    }
  }
}
