import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.MetadataUtils;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.stream.Stream;
import synod.kv.v1.AppendRequest;
import synod.kv.v1.GetRequest;
import synod.kv.v1.KVServiceGrpc;
import synod.kv.v1.KVServiceGrpc.KVServiceBlockingStub;
import synod.kv.v1.PutRequest;

/** Writes and reads a key, and fails over between replicas: Client ENDPOINT... */
public final class Client implements AutoCloseable {
  private static final int ATTEMPTS = 30;
  private static final Metadata.Key<String> REQUEST_ID =
      Metadata.Key.of("synod-request-id", Metadata.ASCII_STRING_MARSHALLER);

  private final List<ManagedChannel> replicas;

  Client(String... endpoints) {
    replicas = Stream.of(endpoints)
        .map(endpoint -> Grpc.newChannelBuilder(endpoint, InsecureChannelCredentials.create()).build())
        .toList();
  }

  /** Tries the replicas in turn. All attempts have the same request id, so a write runs once. */
  <Reply> Reply call(Function<KVServiceBlockingStub, Reply> send) throws InterruptedException {
    var metadata = new Metadata();
    metadata.put(REQUEST_ID, UUID.randomUUID().toString());
    for (int attempt = 0; ; attempt++) {
      try {
        return send.apply(KVServiceGrpc.newBlockingStub(replicas.get(attempt % replicas.size()))
            .withInterceptors(MetadataUtils.newAttachHeadersInterceptor(metadata))
            .withDeadlineAfter(2, TimeUnit.SECONDS));
      } catch (StatusRuntimeException error) {
        if (!isLost(error.getStatus()) || attempt == ATTEMPTS - 1) throw error;
      }
      Thread.sleep(100);
    }
  }

  private static boolean isLost(Status status) {
    return switch (status.getCode()) {
      case UNAVAILABLE, DEADLINE_EXCEEDED -> true;
      // A connection that ends during a call can be reported as UNKNOWN, with a cause.
      case UNKNOWN -> status.getCause() != null;
      default -> false;
    };
  }

  @Override
  public void close() {
    replicas.forEach(ManagedChannel::shutdown);
  }

  public static void main(String[] endpoints) throws InterruptedException {
    if (endpoints.length == 0) {
      System.err.println("usage: Client ENDPOINT...");
      System.exit(1);
    }
    try (var client = new Client(endpoints)) {
      client.call(store -> store.put(PutRequest.newBuilder().setKey("greeting").setValue("hello").build()));
      client.call(store -> store.append(AppendRequest.newBuilder().setKey("greeting").setValue(", world").build()));
      var reply = client.call(store -> store.get(GetRequest.newBuilder().setKey("greeting").build()));
      System.out.println(reply.getValue());
    }
  }
}
