import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** The reads and writes of ../../suite/program.ts, as calls of jetcd with RepeatWrites. */
final class Suite {
  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static CompletableFuture<String> run(KV store, String[] words) {
    ByteSequence key = bytes(words[2]);
    return switch (words[1]) {
      case "put" -> store.put(key, bytes(words[3])).thenApply(_ -> "");
      case "delete" -> store.delete(key).thenApply(response -> String.valueOf(response.getDeleted()));
      case "list" -> store.get(key, GetOption.builder().isPrefix(true).build()).thenApply(response ->
          response.getHeader().getRevision() + response.getKvs().stream()
              .map(entry -> " " + entry.getKey() + " " + entry.getValue() + " " + entry.getModRevision())
              .collect(Collectors.joining()));
      case "txn" -> store.txn()
          .If(new Cmp(key, Cmp.Op.EQUAL, CmpTarget.modRevision(Long.parseLong(words[3]))))
          .Then(IntStream.range(2, words.length / 2)
              .mapToObj(pair -> Op.put(bytes(words[2 * pair]), bytes(words[2 * pair + 1]), PutOption.DEFAULT))
              .toArray(Op[]::new))
          .commit().thenApply(response -> String.valueOf(response.isSucceeded()));
      default -> throw new IllegalArgumentException(words[1]);
    };
  }

  public static void main(String[] arguments) throws IOException {
    var builder = io.etcd.jetcd.Client.builder()
        .endpoints(Arrays.stream(arguments[0].split(",")).map(address -> "https://" + address).toArray(String[]::new))
        .sslContext(tls -> tls.trustManager(new File(arguments[1])))
        .authority("localhost")
        .user(bytes(arguments[2]))
        .password(bytes(arguments[3]));
    KV store = RepeatWrites.addTo(builder).build().getKVClient();
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().map(line -> line.split(" ")).forEach(words ->
        run(store, words).whenComplete((result, error) -> {
          String outcome = error == null ? "ok" : RepeatWrites.isOutcomeUnknown(error) ? "unknown" : "failed";
          System.out.println(words[0] + " " + outcome + " " + (error == null ? result : error.toString().replace('\n', ' ')));
        }));
    System.exit(0);
  }
}
