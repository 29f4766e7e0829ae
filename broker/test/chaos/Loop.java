import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's clients as a member of a loop. programs.ts says what it does. */
public class Loop implements ConsumerRebalanceListener {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);
  private static final Random RANDOM = new Random();

  public record Settings(
      String name, int life, List<String> brokers, String input, List<String> outputs, String group,
      String groupProtocol, String transactionalId, int timeoutMs, int intervalMs) {}

  private static Settings settings;
  private static volatile boolean isEnding;
  private static int transactions;

  private KafkaProducer<String, String> producer;
  private KafkaConsumer<String, String> consumer;

  public static void main(String[] args) throws Exception {
    System.setProperty("org.slf4j.simpleLogger.showDateTime", "true");
    settings = JSON.readValue(args[0], Settings.class);
    new Thread(Loop::awaitEnd).start();
    try {
      while (!isEnding) new Loop().work();
    } catch (Throwable error) {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private static void awaitEnd() {
    new Scanner(System.in).forEachRemaining(word -> {});
    isEnding = true;
  }

  private static double now() {
    return System.nanoTime() / 1e6;
  }

  private static ObjectNode event(String type, double start) {
    return JSON.createObjectNode().put("type", type).put("client", settings.name()).put("start", start);
  }

  private static void tell(ObjectNode event) {
    OUT.println(event.put("end", now()));
  }

  // With a listener, the consumer gives partitions up only within poll().
  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> places) {}

  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> places) {}

  /** Works until the first error. New clients then go on from the committed offsets. */
  private void work() throws InterruptedException {
    Map<String, Object> common = Map.of(
        "bootstrap.servers", settings.brokers(),
        "metric.reporters", SpinBrake.class.getName(),
        "request.timeout.ms", 10_000);
    var writing = new HashMap<>(common);
    writing.putAll(Map.of(
        "transactional.id", settings.transactionalId(),
        "transaction.timeout.ms", settings.timeoutMs(),
        "max.block.ms", 20_000));
    var reading = new HashMap<>(common);
    reading.putAll(Map.of(
        "group.id", settings.group(),
        "group.protocol", settings.groupProtocol(),
        "isolation.level", "read_committed",
        "auto.offset.reset", "earliest",
        "enable.auto.commit", false,
        "max.poll.interval.ms", 20_000,
        "fetch.max.wait.ms", 1_000));
    if (settings.groupProtocol().equals("classic")) {
      reading.putAll(Map.of("session.timeout.ms", 6_000, "heartbeat.interval.ms", 1_000));
    }
    producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
    consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
    try {
      producer.initTransactions();
      consumer.subscribe(List.of(settings.input()), this);
      while (!isEnding) {
        var inputs = poll();
        if (inputs.isEmpty()) continue;
        if (transactions == 0 || RANDOM.nextInt(5) == 0) transact(inputs, false);
        transact(inputs, true);
      }
    } catch (KafkaException | ExecutionException | IllegalStateException error) {
      System.err.println(now() + " " + error + ", caused by " + error.getCause());
    } finally {
      producer.close(Duration.ZERO);
      consumer.close(CloseOptions.timeout(Duration.ofSeconds(2)));
    }
  }

  private ConsumerRecords<String, String> poll() {
    double start = now();
    var inputs = SpinBrake.poll(consumer);
    for (var place : inputs.partitions()) {
      var poll = event("poll", start).put("group", settings.group()).put("mayJump", true)
          .put("topic", place.topic()).put("partition", place.partition());
      var list = poll.putArray("records");
      for (var one : inputs.records(place)) list.addArray().add(one.offset()).add(one.value());
      tell(poll);
    }
    return inputs;
  }

  private void transact(ConsumerRecords<String, String> inputs, boolean isCommit)
      throws InterruptedException, ExecutionException {
    double start = now();
    String name = settings.name() + " " + settings.life() + " #" + ++transactions;
    var asked = event("commitAsked", start).put("transaction", name);
    var reads = asked.putArray("reads");
    var writes = asked.putArray("writes");
    var answers = new ArrayList<Future<RecordMetadata>>();
    producer.beginTransaction();
    for (var input : inputs) {
      reads.add(input.value());
      for (String topic : settings.outputs()) {
        String key = name + "." + answers.size();
        answers.add(producer.send(new ProducerRecord<>(topic, input.partition(), key, "output")));
        writes.addObject().put("topic", topic).put("partition", input.partition())
            .put("key", key).put("value", "output sets " + key);
      }
    }
    for (int i = 0; i < answers.size(); i++) {
      ((ObjectNode) writes.get(i)).put("offset", answers.get(i).get().offset());
    }
    var offsets = asked.putObject("consumed").put("group", settings.group()).putArray("offsets");
    inputs.nextOffsets().forEach((place, next) -> offsets.addObject()
        .put("topic", place.topic()).put("partition", place.partition()).put("offset", next.offset()));
    Thread.sleep(RANDOM.nextInt(settings.intervalMs()));
    producer.sendOffsetsToTransaction(inputs.nextOffsets(), consumer.groupMetadata());
    Thread.sleep(RANDOM.nextInt(settings.intervalMs()));
    if (isCommit) {
      tell(asked);
      producer.commitTransaction();
    } else {
      producer.abortTransaction();
    }
    tell(event("ended", start).put("transaction", name).put("outcome", isCommit ? "committed" : "aborted"));
  }
}
