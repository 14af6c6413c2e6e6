import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Aborts one transaction, commits another, and prints what a consumer group reads. */
public class Clients {
  public static void main(String[] args) {
    String servers = args[0], topic = args[1];
    Map<String, Object> writing = Map.of("bootstrap.servers", servers, "transactional.id", "test");
    try (var producer =
        new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      for (String fate : List.of("aborted", "committed")) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(topic, "key", fate));
        producer.flush();
        if (fate.equals("aborted")) {
          producer.abortTransaction();
        } else {
          producer.commitTransaction();
        }
      }
    }
    Map<String, Object> reading =
        Map.of(
            "bootstrap.servers", servers,
            "group.id", "readers",
            "group.protocol", "consumer",
            "auto.offset.reset", "earliest",
            "isolation.level", "read_committed");
    try (var consumer =
        new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(topic));
      var read = new ArrayList<String>();
      while (read.isEmpty()) {
        consumer.poll(Duration.ofMillis(200)).forEach(message -> read.add(message.value()));
      }
      System.out.println("read " + read);
    }
  }
}
