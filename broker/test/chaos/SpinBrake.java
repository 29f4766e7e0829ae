import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.metrics.KafkaMetric;
import org.apache.kafka.common.metrics.MetricConfig;
import org.apache.kafka.common.metrics.MetricsReporter;

/**
 * Limits how often a client's network thread polls its sockets. That thread busy-waits while a
 * heartbeat is overdue, or a retried batch waits for an earlier one, which faults cause all the
 * time. The client has no hook in that loop, but it records a metric after each poll, and reads
 * that metric's config to do so. Name this class in a client's "metric.reporters".
 */
public class SpinBrake implements MetricsReporter {
  private static final int POLLS_PER_PERIOD = 20;
  private static final long PERIOD_NANOS = 50_000_000;

  /** A consumer's poll() busy-waits in the same cases, so the caller waits outside of it. */
  static <K, V> ConsumerRecords<K, V> poll(Consumer<K, V> consumer) {
    var records = consumer.poll(Duration.ofMillis(5));
    if (records.isEmpty()) LockSupport.parkNanos(PERIOD_NANOS);
    return records;
  }

  private static class BrakingConfig extends MetricConfig {
    private int polls;
    private long periodStart = System.nanoTime();

    @Override
    public long timeWindowMs() {
      if (++polls % POLLS_PER_PERIOD == 0) {
        LockSupport.parkNanos(periodStart + PERIOD_NANOS - System.nanoTime());
        periodStart = System.nanoTime();
      }
      return super.timeWindowMs();
    }
  }

  @Override
  public void metricChange(KafkaMetric metric) {
    if (metric.metricName().name().equals("io-wait-time-ns-avg")) {
      metric.config(new BrakingConfig());
    }
  }

  @Override
  public void configure(Map<String, ?> configs) {}

  @Override
  public void init(List<KafkaMetric> metrics) {}

  @Override
  public void metricRemoval(KafkaMetric metric) {}

  @Override
  public void close() {}
}
