import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ForwardingClientCall.SimpleForwardingClientCall;
import io.grpc.ForwardingClientCallListener.SimpleForwardingClientCallListener;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.nio.channels.ClosedChannelException;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Retries a call until a replica responds. The request id lets the store recognize duplicates, so a write executes once. */
final class RepeatWrites implements ClientInterceptor {
  private static final Metadata.Key<String> ID =
      Metadata.Key.of("synod-request-id", Metadata.ASCII_STRING_MARSHALLER);
  private static final int ATTEMPTS = 100;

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

  @Override
  public <Q, R> ClientCall<Q, R> interceptCall(MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
    if (method.getType() != MethodDescriptor.MethodType.UNARY) return resumable(next.newCall(method, options));
    return new ClientCall<>() {
      private final String id = UUID.randomUUID().toString();
      private Listener<R> listener;
      private Metadata headers;
      private Q message;
      private volatile ClientCall<Q, R> attempt;

      @Override
      public void start(Listener<R> listener, Metadata headers) {
        this.listener = listener;
        this.headers = headers;
      }

      @Override
      public void sendMessage(Q message) {
        this.message = message;
      }

      @Override
      public void halfClose() {
        send(1);
      }

      private void send(int number) {
        Metadata copy = new Metadata();
        copy.merge(headers);
        copy.put(ID, id);
        attempt = next.newCall(method, options);
        attempt.start(
            new SimpleForwardingClientCallListener<>(listener) {
              @Override
              public void onHeaders(Metadata received) {}

              @Override
              public void onClose(Status status, Metadata trailers) {
                // A connection that closes during a call is reported as UNKNOWN, with a cause.
                boolean isLost = status.getCode() == Status.Code.UNAVAILABLE || status.getCause() != null;
                if (!isLost || number == ATTEMPTS) super.onClose(status, trailers);
                else CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS).execute(() -> send(number + 1));
              }
            },
            copy);
        attempt.request(2);
        attempt.sendMessage(message);
        attempt.halfClose();
      }

      @Override
      public void request(int messages) {}

      @Override
      public void cancel(String reason, Throwable cause) {
        if (attempt != null) attempt.cancel(reason, cause);
      }
    };
  }
}
