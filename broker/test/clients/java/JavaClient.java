import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.StringReader;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's producer, consumer and admin client. program-client.ts describes the calls. */
public class JavaClient {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);
  private static final Duration POLL = Duration.ofMillis(100);

  private static volatile boolean isMember = true;

  // The types of client.ts.
  public record Message(String key, String value, Map<String, String> headers) {}

  public record Received(
      int partition, long offset, long timestamp, String key, String value,
      Map<String, String> headers) {}

  public record GroupState(String state, int members) {}

  public static void main(String[] args) throws Exception {
    var calls = new BufferedReader(
        args.length > 0 ? new StringReader(args[0]) : new InputStreamReader(System.in, UTF_8));
    for (String call; (call = calls.readLine()) != null; ) {
      OUT.println(JSON.writeValueAsString(invoke(JSON.readTree(call))));
    }
  }

  /** The call delete_topic is the method deleteTopic. */
  private static Object invoke(JsonNode call) throws Exception {
    String name = call.get(0).asText().replace("_", "");
    Method method = Stream.of(JavaClient.class, Transactions.class, Logins.class)
        .flatMap(owner -> Arrays.stream(owner.getDeclaredMethods()))
        .filter(declared -> declared.getName().equalsIgnoreCase(name))
        .findAny()
        .orElseThrow();
    var types = method.getGenericParameterTypes();
    var arguments = new Object[types.length];
    Arrays.setAll(arguments, i -> JSON.convertValue(call.get(i + 1), JSON.constructType(types[i])));
    return method.invoke(null, arguments);
  }

  /** The producer is idempotent by default. */
  static void produce(
      String broker, String topic, List<Message> messages, List<String> codecs, boolean oneByOne)
      throws Exception {
    var text = new StringSerializer();
    for (String codec : codecs) {
      Map<String, Object> config = Map.of("bootstrap.servers", broker, "compression.type", codec);
      try (var producer = new KafkaProducer<>(Logins.withLogin(config), text, text)) {
        var answers = new ArrayList<Future<RecordMetadata>>();
        for (Message message : messages) {
          var record = new ProducerRecord<>(topic, message.key(), message.value());
          message.headers().forEach((key, value) -> {
            record.headers().add(key, value.getBytes(UTF_8));
          });
          answers.add(producer.send(record));
          if (oneByOne) producer.flush();
        }
        for (var answer : answers) answer.get();
      }
    }
  }

  private static KafkaConsumer<String, String> consumerOf(Map<String, Object> config) {
    var text = new StringDeserializer();
    return new KafkaConsumer<>(Logins.withLogin(config), text, text);
  }

  static List<Received> consume(
      String broker, String topic, int count, JsonNode start, int fetchWaitMs) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", broker,
        "isolation.level", "read_committed",
        "fetch.max.wait.ms", fetchWaitMs);
    try (var consumer = consumerOf(config)) {
      var places = consumer.partitionsFor(topic).stream()
          .map(info -> new TopicPartition(topic, info.partition()))
          .toList();
      consumer.assign(places);
      seek(consumer, places, start);
      var received = new ArrayList<Received>();
      while (received.size() < count) {
        for (var record : consumer.poll(POLL)) received.add(describe(record));
      }
      return received;
    }
  }

  private static void seek(Consumer<?, ?> consumer, List<TopicPartition> places, JsonNode start) {
    JsonNode offset = start.get("offset");
    if (offset == null) {
      long time = start.get("time").asLong();
      var times = places.stream().collect(Collectors.toMap(place -> place, place -> time));
      var offsets = consumer.offsetsForTimes(times);
      offsets.forEach((place, found) -> consumer.seek(place, found.offset()));
    } else if (offset.isNumber()) {
      for (var place : places) consumer.seek(place, offset.asLong());
    } else if (offset.asText().equals("beginning")) {
      consumer.seekToBeginning(places);
    } else {
      consumer.seekToEnd(places);
      // The consumer looks for the end only when it needs it.
      for (var place : places) consumer.position(place);
      OUT.println("Reached end of topic");
    }
  }

  private static Received describe(ConsumerRecord<String, String> record) {
    var headers = new HashMap<String, String>();
    for (var header : record.headers()) {
      headers.put(header.key(), new String(header.value(), UTF_8));
    }
    return new Received(
        record.partition(), record.offset(), record.timestamp(), record.key(), record.value(),
        headers);
  }

  /** Prints what group-member.ts reads, until SIGTERM. */
  static void join(
      String broker, String topic, String group, int sessionMs, int heartbeatMs, int fetchWaitMs) {
    beMember(broker, topic, group, fetchWaitMs,
        Map.of("session.timeout.ms", sessionMs, "heartbeat.interval.ms", heartbeatMs));
  }

  static void joinConsumerGroup(String broker, String topic, String group, int fetchWaitMs) {
    beMember(broker, topic, group, fetchWaitMs, Map.of("group.protocol", "consumer"));
  }

  private static void beMember(
      String broker, String topic, String group, int fetchWaitMs, Map<String, Object> protocol) {
    leaveOnSigterm(Thread.currentThread());
    var config = new HashMap<String, Object>(protocol);
    config.putAll(Map.of(
        "bootstrap.servers", broker,
        "group.id", group,
        "auto.offset.reset", "earliest",
        "enable.auto.commit", false,
        "fetch.max.wait.ms", fetchWaitMs));
    try (var consumer = consumerOf(config)) {
      consumer.subscribe(List.of(topic), new AssignmentPrinter());
      while (isMember) {
        var records = consumer.poll(POLL);
        for (var record : records) {
          OUT.println(record.partition() + " " + record.offset() + " " + record.value());
        }
        if (!records.isEmpty()) consumer.commitSync();
      }
    }
  }

  private static void leaveOnSigterm(Thread member) {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      isMember = false;
      try {
        member.join();
      } catch (InterruptedException error) {
        throw new IllegalStateException(error);
      }
    }));
  }

  /** With the consumer protocol, a listener gets only the partitions that move. */
  private static class AssignmentPrinter implements ConsumerRebalanceListener {
    private final Set<TopicPartition> owned = new HashSet<>();

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> places) {
      owned.removeAll(places);
      print();
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> places) {
      owned.addAll(places);
      print();
    }

    private void print() {
      var texts = owned.stream().map(place -> place.topic() + " [" + place.partition() + "]");
      OUT.println("assigned: " + String.join(", ", texts.toList()));
    }
  }

  private static Admin adminOf(String broker) {
    return Admin.create(Map.<String, Object>of("bootstrap.servers", broker));
  }

  static int countPartitions(String broker, String topic) throws Exception {
    try (var admin = adminOf(broker)) {
      var found = admin.describeTopics(List.of(topic)).allTopicNames().get();
      return found.get(topic).partitions().size();
    } catch (ExecutionException error) {
      if (error.getCause() instanceof UnknownTopicOrPartitionException) return 0;
      throw error;
    }
  }

  static void createTopic(String broker, String topic, int partitions, Map<String, String> configs)
      throws Exception {
    try (var admin = adminOf(broker)) {
      var wanted = new NewTopic(topic, partitions, (short) 1).configs(configs);
      admin.createTopics(List.of(wanted)).all().get();
    }
  }

  static void enlargeTopic(String broker, String topic, int partitions) throws Exception {
    try (var admin = adminOf(broker)) {
      admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(partitions))).all().get();
    }
  }

  static void deleteTopic(String broker, String topic) throws Exception {
    try (var admin = adminOf(broker)) {
      admin.deleteTopics(List.of(topic)).all().get();
    }
  }

  static String getConfig(String broker, String topic, String name) throws Exception {
    try (var admin = adminOf(broker)) {
      var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
      return admin.describeConfigs(List.of(resource)).all().get().get(resource).get(name).value();
    }
  }

  static void setConfig(String broker, String topic, String name, String value) throws Exception {
    try (var admin = adminOf(broker)) {
      var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
      var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
    }
  }

  static List<String> listGroups(String broker) throws Exception {
    try (var admin = adminOf(broker)) {
      return admin.listGroups().all().get().stream().map(GroupListing::groupId).toList();
    }
  }

  static GroupState describeGroup(String broker, String group) throws Exception {
    try (var admin = adminOf(broker)) {
      var found = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
      return new GroupState(found.groupState().toString().toLowerCase(), found.members().size());
    }
  }

  static GroupState describeConsumerGroup(String broker, String group) throws Exception {
    return describeGroup(broker, group);
  }

  static void deleteGroup(String broker, String group) throws Exception {
    try (var admin = adminOf(broker)) {
      admin.deleteConsumerGroups(List.of(group)).all().get();
    }
  }
}
