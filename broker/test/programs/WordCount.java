import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * A program of Kafka Streams. A record of the topic "words" has an id as its key, and a word as its
 * value. For each, the topic "counts" gets the word as key, and "COUNT ID" as value.
 *
 * <p>The arguments are the brokers and the directory of the state. The program prints the id of
 * each result. After a byte on stdin it stalls within a transaction, and prints "stalls".
 */
public class WordCount {
  /** Lets the producer send the last result before the test kills the process. */
  private static final long SEND_NANOS = 500_000_000;

  private static volatile boolean mustStall = false;

  public static void main(String[] args) throws Exception {
    var config = new Properties();
    config.put("application.id", "word-count");
    config.put("bootstrap.servers", args[0]);
    config.put("state.dir", args[1]);
    config.put("processing.guarantee", "exactly_once_v2");
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    config.put("commit.interval.ms", 500);
    config.put("repartition.purge.interval.ms", 1000);
    config.put("session.timeout.ms", 6000);
    config.put("heartbeat.interval.ms", 500);
    // A cache would merge the results of a word.
    config.put("statestore.cache.max.bytes", 0);

    var streams = new KafkaStreams(topology(), config);
    // The default handler of exceptions ends in this state, so the test sees every fatal error.
    streams.setStateListener((state, before) -> {
      if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
    });
    streams.start();
    while (System.in.read() >= 0) mustStall = true;
    streams.close();
  }

  private static Topology topology() {
    var builder = new StreamsBuilder();
    var results = builder.<String, String>stream("words")
        .map((id, word) -> KeyValue.pair(word, id))
        .groupByKey(Grouped.as("by-word"))
        .aggregate(() -> "0", WordCount::count, Materialized.as("counts"))
        .toStream();
    results.to("counts");
    results.foreach((word, result) -> report(result));
    return builder.build();
  }

  private static String count(String word, String id, String before) {
    return (Long.parseLong(before.split(" ")[0]) + 1) + " " + id;
  }

  private static void report(String result) {
    System.out.println(result.split(" ")[1]);
    if (!mustStall) return;
    LockSupport.parkNanos(SEND_NANOS);
    System.out.println("stalls");
    while (true) LockSupport.park();
  }
}
