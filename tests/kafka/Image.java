import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import org.apache.kafka.common.metadata.ClientQuotaRecord;
import org.apache.kafka.common.metadata.RegisterBrokerRecord;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.image.MetadataDelta;
import org.apache.kafka.image.MetadataProvenance;
import org.apache.kafka.image.writer.ImageWriterOptions;
import org.apache.kafka.image.writer.RecordListWriter;
import org.apache.kafka.metadata.MetadataRecordSerde;

/** Prints the metadata in each given checkpoint or whole log, as Kafka's classes read it. */
public class Image {
  public static void main(String[] files) throws Exception {
    for (var file : files) {
      var delta = new MetadataDelta.Builder().build();
      var bytes = ByteBuffer.wrap(Files.readAllBytes(Path.of(file)));
      for (var batch : MemoryRecords.readableRecords(bytes).batches()) {
        batch.ensureValid();
        if (batch.isControlBatch()) {
          continue;
        }
        for (var record : batch) {
          var value = new ByteBufferAccessor(record.value());
          var message = MetadataRecordSerde.INSTANCE.read(value, record.valueSize()).message();
          if (!message.getClass().getName().endsWith("TransactionRecord")) {
            delta.replay(message);
          }
        }
        delta = new MetadataDelta.Builder().setImage(delta.apply(MetadataProvenance.EMPTY)).build();
      }
      var writer = new RecordListWriter();
      delta.image().write(writer, new ImageWriterOptions.Builder(delta.image()).build());
      System.out.println("image");
      for (var record : writer.records()) {
        // Kafka writes these lists in the order of a hash map.
        if (record.message() instanceof RegisterBrokerRecord broker) {
          broker.features().sort(Comparator.comparing(Object::toString));
          broker.endPoints().sort(Comparator.comparing(Object::toString));
        } else if (record.message() instanceof ClientQuotaRecord quota) {
          quota.entity().sort(Comparator.comparing(Object::toString));
        }
        System.out.println(record.message());
      }
    }
  }
}
