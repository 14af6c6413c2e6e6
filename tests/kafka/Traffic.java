import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * Sends the numbers from 0 on to every partition of a topic, with acks=all. The line "pause" on
 * standard input interrupts it. After "finish", it sends one more round, and checks that each
 * partition has each number once. The third argument says how many of the first rounds carry 32 KiB
 * of padding.
 */
public class Traffic {
  public static void main(String[] args) throws Exception {
    String servers = args[0], topic = args[1];
    var orders = new BufferedReader(new InputStreamReader(System.in));
    long rounds = 0, heavyRounds = Long.parseLong(args[2]);
    Map<String, Object> settings =
        Map.of("bootstrap.servers", servers, "acks", "all", "request.timeout.ms", 3000);
    var partitions = new ArrayList<TopicPartition>();
    try (var producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer())) {
      producer
          .partitionsFor(topic)
          .forEach(it -> partitions.add(new TopicPartition(topic, it.partition())));
      for (String order = ""; !"finish".equals(order); rounds++) {
        order = orders.ready() ? orders.readLine() : "";
        if ("pause".equals(order)) {
          System.out.println("paused");
          order = orders.readLine();
        }
        var sent = new ArrayList<Future<?>>();
        for (var partition : partitions) {
          var message = new ProducerRecord<Long, Long>(topic, partition.partition(), null, rounds);
          if (rounds < heavyRounds) {
            message.headers().add("padding", new byte[32 * 1024]);
          }
          sent.add(producer.send(message));
        }
        for (var message : sent) {
          message.get();
        }
        System.out.println("acknowledged " + rounds);
        Thread.sleep(50);
      }
    }
    List<Long> expected = LongStream.range(0, rounds).boxed().toList();
    Map<String, Object> reading =
        Map.of("bootstrap.servers", servers, "auto.offset.reset", "earliest");
    try (var consumer =
        new KafkaConsumer<>(reading, new LongDeserializer(), new LongDeserializer())) {
      for (var partition : partitions) {
        consumer.assign(List.of(partition));
        long end = consumer.endOffsets(List.of(partition)).get(partition);
        var read = new ArrayList<Long>();
        while (consumer.position(partition) < end) {
          consumer.poll(Duration.ofMillis(200)).forEach(message -> read.add(message.value()));
        }
        if (!read.equals(expected)) {
          throw new AssertionError(
              partition + " should have 0 to " + (rounds - 1) + ", but has " + read);
        }
      }
    }
    System.out.println("every message was read once");
  }
}
