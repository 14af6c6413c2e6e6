import java.io.FileReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * A transactional producer, a consumer group and a writer of metadata. Each prints its progress,
 * and the first failure ends the process. After a line of input, they check that nothing was lost.
 */
public class Load {
  static final String TOPIC = "load";
  static final long ABORTED = -1;
  static final Properties COMMON = new Properties();
  static volatile boolean isEnding;
  static volatile long committed = Long.MAX_VALUE;

  public static void main(String[] args) throws Exception {
    COMMON.load(new FileReader(args[0]));
    var tasks = List.of(start(Load::produce), start(Load::consume), start(Load::write));
    System.in.read();
    isEnding = true;
    for (var task : tasks) {
      System.out.println(task.get());
    }
    System.out.println("nothing was lost");
  }

  static FutureTask<String> start(Callable<String> work) {
    var task =
        new FutureTask<>(work) {
          @Override
          protected void setException(Throwable error) {
            error.printStackTrace();
            System.exit(1);
          }
        };
    new Thread(task).start();
    return task;
  }

  static Properties with(Map<String, String> own) {
    var settings = new Properties();
    settings.putAll(COMMON);
    settings.putAll(own);
    return settings;
  }

  /** Commits the numbers from 0 on to every partition, and aborts every fourth transaction. */
  static String produce() throws Exception {
    var settings = with(Map.of("transactional.id", "load"));
    try (var producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer())) {
      producer.initTransactions();
      long next = 0;
      for (int round = 1; !isEnding; round++) {
        long value = round % 4 == 0 ? ABORTED : next++;
        producer.beginTransaction();
        for (var partition : producer.partitionsFor(TOPIC)) {
          producer.send(new ProducerRecord<>(TOPIC, partition.partition(), null, value)).get();
        }
        if (value == ABORTED) {
          producer.abortTransaction();
        } else {
          producer.commitTransaction();
          System.out.println("produced " + value);
        }
        Thread.sleep(200);
      }
      committed = next;
      return next + " transactions";
    }
  }

  static String consume() {
    var settings =
        with(
            Map.of(
                "group.id", "load",
                "auto.offset.reset", "earliest",
                "isolation.level", "read_committed"));
    try (var consumer =
        new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer())) {
      consumer.subscribe(List.of(TOPIC));
      var next = new long[consumer.partitionsFor(TOPIC).size()];
      var seen = new HashMap<List<Long>, Long>();
      while (LongStream.of(next).anyMatch(it -> it < committed)) {
        for (var message : consumer.poll(Duration.ofMillis(200))) {
          // After the loss of its coordinator, a consumer returns to its committed offsets.
          var place = List.of((long) message.partition(), message.offset());
          if (message.value().equals(seen.put(place, message.value()))) {
            continue;
          }
          long expected = next[message.partition()]++;
          if (message.value() != expected) {
            throw new AssertionError("expected " + expected + ", but read " + message);
          }
          if (LongStream.of(next).allMatch(it -> it > expected)) {
            System.out.println("consumed " + expected);
          }
        }
      }
      consumer.commitSync();
      return LongStream.of(next).sum() + " messages";
    }
  }

  /** Each change creates an object of its own, so a later change cannot hide its loss. */
  static String write() throws Exception {
    try (var admin = Admin.create(with(Map.of("default.api.timeout.ms", "120000")))) {
      var names = new HashSet<String>();
      while (!isEnding) {
        String name = "written-" + names.size();
        if (names.size() % 20 == 0) {
          createTopic(admin, name);
        } else {
          var client = new ClientQuotaEntity(Map.of("client-id", name));
          var rate = List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 1e6));
          admin.alterClientQuotas(List.of(new ClientQuotaAlteration(client, rate))).all().get();
        }
        names.add(name);
        System.out.println("wrote " + name);
        Thread.sleep(100);
      }
      int count = names.size();
      // The broker that answers may not have fetched the last changes yet.
      for (names.removeAll(existing(admin)); !names.isEmpty(); names.removeAll(existing(admin))) {
        System.out.println("missing " + names);
        Thread.sleep(500);
      }
      return count + " changes";
    }
  }

  static void createTopic(Admin admin, String name) throws Exception {
    try {
      admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
    } catch (ExecutionException error) {
      // A broker repeats a request whose answer was lost with the controller.
      if (!(error.getCause() instanceof TopicExistsException)) {
        throw error;
      }
    }
  }

  static Set<String> existing(Admin admin) throws Exception {
    var names = new HashSet<>(admin.listTopics().names().get());
    var quotas = admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get();
    quotas.keySet().forEach(it -> names.add(it.entries().get("client-id")));
    return names;
  }
}
