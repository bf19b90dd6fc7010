// Writes and reads a key, and fails over between replicas: Client ENDPOINT...
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.MetadataUtils;
import synod.kv.v1.AppendRequest;
import synod.kv.v1.GetRequest;
import synod.kv.v1.KVServiceGrpc;
import synod.kv.v1.KVServiceGrpc.KVServiceBlockingStub;
import synod.kv.v1.PutRequest;

static final int ATTEMPTS = 30;
static final Metadata.Key<String> REQUEST_ID = Metadata.Key.of("synod-request-id", Metadata.ASCII_STRING_MARSHALLER);

/** Tries the replicas in turn. All attempts have the same request id, so a write runs once. */
<Reply> Reply call(List<ManagedChannel> replicas, Function<KVServiceBlockingStub, Reply> send)
    throws InterruptedException {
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

boolean isLost(Status status) {
  return switch (status.getCode()) {
    case UNAVAILABLE, DEADLINE_EXCEEDED -> true;
    // A connection that ends during a call can be reported as UNKNOWN, with a cause.
    case UNKNOWN -> status.getCause() != null;
    default -> false;
  };
}

void main(String[] endpoints) throws InterruptedException {
  if (endpoints.length == 0) {
    System.err.println("usage: Client ENDPOINT...");
    System.exit(1);
  }
  var replicas = Stream.of(endpoints)
      .map(endpoint -> Grpc.newChannelBuilder(endpoint, InsecureChannelCredentials.create()).build())
      .toList();
  try {
    call(replicas, store -> store.put(PutRequest.newBuilder().setKey("greeting").setValue("hello").build()));
    call(replicas, store -> store.append(AppendRequest.newBuilder().setKey("greeting").setValue(", world").build()));
    var reply = call(replicas, store -> store.get(GetRequest.newBuilder().setKey("greeting").build()));
    IO.println(reply.getValue());
  } finally {
    replicas.forEach(ManagedChannel::shutdown);
  }
}
