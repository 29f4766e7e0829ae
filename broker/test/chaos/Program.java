import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.errors.UnknownMemberIdException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's clients in a chaos run. programs.ts says what they do. */
public class Program {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);
  private static final Random RANDOM = new Random();
  /** A producer waits while it has so many records under way. */
  private static final int UNDER_WAY_MAX = 200;

  public record Settings(
      String name, List<String> brokers, String topic, int partitions, String group,
      String groupProtocol, int sendIntervalMs, int commitIntervalMs, int memberLifeMs) {}

  private static Settings settings;
  private static volatile boolean isEnding;

  public static void main(String[] args) throws Exception {
    System.setProperty("org.slf4j.simpleLogger.showDateTime", "true");
    settings = JSON.readValue(args[0], Settings.class);
    // A client that throws has got an answer that it cannot cope with.
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    List<Runnable> jobs = List.of(
        () -> produce("idempotent"), () -> produce("retrying"), () -> beMember(1), () -> beMember(2));
    for (var job : jobs) new Thread(job).start();
    System.in.readAllBytes();
    isEnding = true;
  }

  private static double now() {
    return System.nanoTime() / 1e6;
  }

  private static ObjectNode event(String type, String client, int partition, double start) {
    return JSON.createObjectNode()
        .put("type", type).put("client", client).put("partition", partition).put("start", start);
  }

  private static void tell(ObjectNode event) {
    OUT.println(event.put("end", now()));
  }

  private static void produce(String mode) {
    String client = settings.name() + " " + mode;
    Map<String, Object> config = Map.of(
        "bootstrap.servers", settings.brokers(),
        "metric.reporters", SpinBrake.class.getName(),
        "enable.idempotence", mode.equals("idempotent"),
        "request.timeout.ms", 10_000,
        // It never gives a record up, after which it would begin a new epoch.
        "delivery.timeout.ms", Integer.MAX_VALUE);
    var text = new StringSerializer();
    var room = new Semaphore(UNDER_WAY_MAX);
    try (var producer = new KafkaProducer<>(config, text, text)) {
      for (int sequence = 0; !isEnding; ) {
        int partition = RANDOM.nextInt(settings.partitions());
        for (int left = 1 + RANDOM.nextInt(4); left > 0 && room.tryAcquire(); left--) {
          String value = client + " " + sequence;
          var send = event("send", client, partition, now())
              .put("mode", mode).put("sequence", sequence++).put("value", value);
          var record = new ProducerRecord<String, String>(settings.topic(), partition, null, value);
          producer.send(record, (answer, error) -> {
            if (error != null) error.printStackTrace();
            else if (answer.hasOffset()) send.put("offset", answer.offset());
            tell(send.put("outcome", error == null ? "done" : "unknown"));
            room.release();
          });
        }
        LockSupport.parkNanos(settings.sendIntervalMs() * 1_000_000L);
      }
    }
  }

  private static void beMember(int number) {
    for (int life = 1; !isEnding; life++) consume(settings.name() + " member " + number + "." + life);
  }

  /** One life of a member. */
  private static void consume(String client) {
    Map<String, Object> config = new HashMap<>(Map.of(
        "bootstrap.servers", settings.brokers(),
        "metric.reporters", SpinBrake.class.getName(),
        "group.id", settings.group(),
        "group.protocol", settings.groupProtocol(),
        "auto.offset.reset", "earliest",
        "enable.auto.commit", false,
        "max.poll.interval.ms", 20_000,
        "request.timeout.ms", 10_000,
        "fetch.max.wait.ms", 1_000));
    if (settings.groupProtocol().equals("classic")) {
      config.putAll(Map.of("session.timeout.ms", 6_000, "heartbeat.interval.ms", 1_000));
    }
    var text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(config, text, text)) {
      consumer.subscribe(List.of(settings.topic()), new AssignmentTeller(client));
      double leaveAt = now() + settings.memberLifeMs() * (1 + RANDOM.nextDouble());
      double commitAt = 0;
      while (!isEnding && now() < leaveAt) {
        double start = now();
        ConsumerRecords<String, String> records;
        try {
          records = SpinBrake.poll(consumer);
        } catch (UnknownMemberIdException error) {
          // The member lost its session while it asked for its offsets. It joins again.
          System.err.println(error);
          continue;
        }
        for (var place : records.partitions()) {
          var poll = event("poll", client, place.partition(), start).put("group", settings.group());
          var list = poll.putArray("records");
          for (var one : records.records(place)) list.addArray().add(one.offset()).add(one.value());
          tell(poll);
        }
        if (records.isEmpty() || now() < commitAt) continue;
        commit(consumer, client, records.nextOffsets());
        commitAt = now() + settings.commitIntervalMs();
      }
    }
  }

  private static void commit(
      Consumer<?, ?> consumer, String client, Map<TopicPartition, OffsetAndMetadata> offsets) {
    double start = now();
    String outcome = "done";
    try {
      consumer.commitSync(offsets, Duration.ofSeconds(10));
    } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
      System.err.println(error);
      outcome = "unknown";
    }
    for (var entry : offsets.entrySet()) {
      tell(event("commit", client, entry.getKey().partition(), start)
          .put("group", settings.group())
          .put("offset", entry.getValue().offset())
          .put("outcome", outcome));
    }
  }

  private record AssignmentTeller(String client) implements ConsumerRebalanceListener {
    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> places) {}

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> places) {
      for (var place : places) {
        tell(event("assign", client, place.partition(), now()).put("group", settings.group()));
      }
    }
  }
}
