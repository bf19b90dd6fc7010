import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.rpc.ErrorInfo;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.api.AuthGrpc;
import io.etcd.jetcd.api.AuthenticateRequest;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ClientInterceptors;
import io.grpc.ForwardingClientCall.SimpleForwardingClientCall;
import io.grpc.ForwardingClientCallListener.SimpleForwardingClientCallListener;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.Status.Code;
import io.grpc.StatusRuntimeException;
import io.grpc.protobuf.StatusProto;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import java.nio.channels.ClosedChannelException;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * Lets jetcd retry reads and writes for two minutes, and executes each write once. All attempts of a write have the same id and start time,
 * on a path that only a server which honours them executes. With etcd, a write is not retried once it may have been executed.
 */
final class RepeatWrites implements ClientInterceptor {
  private static final long LIMIT_NANOS = TimeUnit.MINUTES.toNanos(2);
  private static final String WRITES = "etcdserverpb.(KV/(Put|DeleteRange|Txn|Compact)|Lease/Lease(Grant|Revoke))";
  private static final String READS = "etcdserverpb.(KV/Range|Auth/Authenticate)";
  private static final String OUTCOME_UNKNOWN = "the outcome of the write is unknown";
  /** The codes which show that an attempt was not executed. */
  private static final Set<Code> REFUSALS = Set.of(Code.INVALID_ARGUMENT, Code.NOT_FOUND, Code.PERMISSION_DENIED,
      Code.FAILED_PRECONDITION, Code.OUT_OF_RANGE, Code.UNIMPLEMENTED, Code.UNAUTHENTICATED);

  private final AuthenticateRequest login;
  private volatile String token;

  private RepeatWrites(AuthenticateRequest login) {
    this.login = login;
  }

  /** Call this after the user and the password are set. With round robin, a retry goes to another member. */
  static ClientBuilder addTo(ClientBuilder builder) {
    var login = builder.user() == null ? null : AuthenticateRequest.newBuilder()
        .setNameBytes(ByteString.copyFrom(builder.user().getBytes()))
        .setPasswordBytes(ByteString.copyFrom(builder.password().getBytes())).build();
    return builder.loadBalancerPolicy("round_robin").interceptor(new RepeatWrites(login));
  }

  /** Whether a write that has failed with this error may have been executed. After any other error of a write, it was not. */
  static boolean isOutcomeUnknown(Throwable error) {
    return OUTCOME_UNKNOWN.equals(Status.fromThrowable(error).getDescription());
  }

  @Override
  public <Q, R> ClientCall<Q, R> interceptCall(MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
    String name = method.getFullMethodName();
    if (!name.matches(WRITES) && !name.matches(READS)) return resumable(next.newCall(method, options));
    return new ClientCall<>() {
      private Listener<R> listener;
      private Metadata headers;
      private Thread sender;

      @Override
      public void start(Listener<R> listener, Metadata headers) {
        this.listener = listener;
        this.headers = headers;
      }

      @Override
      public void sendMessage(Q request) {
        sender = Thread.startVirtualThread(() -> {
          Status status = Status.OK;
          try {
            // jetcd would log in again by making a new call, which has a new id, so its credentials are left out.
            listener.onMessage(repeat(next, method, options.withCallCredentials(null), headers, request));
          } catch (RuntimeException error) {
            status = Status.fromThrowable(error);
          }
          listener.onClose(status, new Metadata());
        });
      }

      @Override
      public void cancel(String reason, Throwable cause) {
        if (sender != null) sender.interrupt();
      }

      @Override
      public void halfClose() {}

      @Override
      public void request(int messages) {}
    };
  }

  private <Q, R> R repeat(Channel next, MethodDescriptor<Q, R> method, CallOptions options, Metadata headers, Q request) {
    String name = method.getFullMethodName();
    boolean isWrite = name.matches(WRITES);
    boolean needsToken = login != null && !name.endsWith("/Authenticate");
    var once = method.toBuilder().setFullMethodName(name.replace("etcdserverpb", "synod.once.v1")).build();
    String id = UUID.randomUUID().toString();
    String start = String.valueOf(System.currentTimeMillis());
    long startNanos = System.nanoTime();
    boolean hasId = isWrite;
    boolean isInDoubt = false;
    for (long attemptSeconds = 2; ; ) {
      var limited = options.withDeadlineAfter(attemptSeconds, TimeUnit.SECONDS);
      boolean isSent = false;
      try {
        Metadata sent = new Metadata();
        sent.merge(headers);
        if (needsToken) sent.put(key("token"), token(next, limited));
        if (hasId) sent.put(key("synod-request-id"), id);
        if (hasId) sent.put(key("synod-request-start"), start);
        var channel = ClientInterceptors.intercept(next, MetadataUtils.newAttachHeadersInterceptor(sent));
        isSent = true;
        return ClientCalls.blockingUnaryCall(channel, hasId ? once : method, limited, request);
      } catch (StatusRuntimeException error) {
        Status status = error.getStatus();
        String reason = reasonOf(error);
        boolean isBusy = error.getTrailers() != null && error.getTrailers().containsKey(key("synod-retry-after-ms"));
        boolean isLate = status.getCode() == Code.DEADLINE_EXCEEDED;
        // A connection that closes during a call is reported as UNKNOWN, with a cause.
        boolean isLost = isLate || status.getCode() == Code.UNAVAILABLE || status.getCause() != null;
        boolean hasTokenEnded = needsToken && isSent && error.getMessage().matches(".*(invalid auth token|auth store is old).*");
        boolean isRefused = (isBusy || REFUSALS.contains(status.getCode())) && !reason.equals("RESPONSE_LOST");
        boolean isIdRefused = hasId && isSent
            && (status.getCode() == Code.UNIMPLEMENTED || reason.matches("START_IN_FUTURE|REQUEST_EXPIRED"));
        isInDoubt |= isWrite && isSent && !isRefused;
        if (hasTokenEnded) token = null;
        if (isIdRefused) hasId = false;
        if (isLate) attemptSeconds += 1;
        boolean mayRetry = (isLost || isBusy || hasTokenEnded || isIdRefused) && (hasId || !isInDoubt);
        if (mayRetry && System.nanoTime() - startNanos < LIMIT_NANOS && pause(isIdRefused ? 0 : 50)) continue;
        throw isInDoubt ? Status.UNKNOWN.withDescription(OUTCOME_UNKNOWN).withCause(error).asRuntimeException() : error;
      }
    }
  }

  private String token(Channel next, CallOptions options) {
    String current = token;
    if (current == null) current = ClientCalls.blockingUnaryCall(next, AuthGrpc.getAuthenticateMethod(), options, login).getToken();
    token = current;
    return current;
  }

  /** Returns false if the call was cancelled. */
  private static boolean pause(long millis) {
    try {
      Thread.sleep(millis);
      return true;
    } catch (InterruptedException cancelled) {
      return false;
    }
  }

  private static Metadata.Key<String> key(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  private static String reasonOf(StatusRuntimeException error) {
    try {
      for (var detail : StatusProto.fromThrowable(error).getDetailsList())
        if (detail.is(ErrorInfo.class)) return detail.unpack(ErrorInfo.class).getReason();
      return "";
    } catch (InvalidProtocolBufferException malformed) {
      return "";
    }
  }

  /** grpc-java sometimes reports a lost connection as UNKNOWN, after which jetcd would end a watch instead of resuming it. */
  private static <Q, R> ClientCall<Q, R> resumable(ClientCall<Q, R> stream) {
    return new SimpleForwardingClientCall<>(stream) {
      @Override
      public void start(Listener<R> listener, Metadata headers) {
        super.start(
            new SimpleForwardingClientCallListener<>(listener) {
              @Override
              public void onClose(Status status, Metadata trailers) {
                boolean isLost = status.getCause() instanceof ClosedChannelException;
                super.onClose(isLost ? Status.UNAVAILABLE.withDescription(status.getDescription()) : status, trailers);
              }
            },
            headers);
      }
    };
  }
}
