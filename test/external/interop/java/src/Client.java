import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.IntStream;

/** Uses a cluster through jetcd, while replicas may fail: Client ENDPOINTS PREFIX SECONDS. Prints what went wrong. */
public final class Client {
  // This logger reports at every start whether epoll is available. It loses its level unless a field holds it.
  private static final Logger TCP_METRICS = Logger.getLogger("io.grpc.netty.TcpMetrics");

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static void check(boolean holds, String problem) {
    if (!holds) throw new IllegalStateException(problem);
  }

  private static void run(io.etcd.jetcd.Client client, String prefix, int seconds) throws Exception {
    var store = client.getKVClient();
    ByteSequence key = bytes(prefix + "-counter");
    List<String> seen = Collections.synchronizedList(new ArrayList<>());
    List<Throwable> watchErrors = Collections.synchronizedList(new ArrayList<>());
    // The call returns before the watch has begun.
    long revision = store.get(key).get().getHeader().getRevision();
    client.getWatchClient().watch(key, WatchOption.builder().withRevision(revision + 1).build(), response -> {
      for (WatchEvent event : response.getEvents()) seen.add(event.getKeyValue().getValue().toString(UTF_8));
    }, watchErrors::add);
    // Works only if each write runs once.
    int last = 0;
    for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds); System.nanoTime() < end; ) {
      last += 1;
      store.put(key, bytes(String.valueOf(last))).get(120, TimeUnit.SECONDS);
      KeyValue found = store.get(key).get(120, TimeUnit.SECONDS).getKvs().get(0);
      check(found.getVersion() == last, "version " + found.getVersion() + " after " + last + " writes");
    }
    for (int waited = 0; waited < 1200 && seen.size() < last; waited += 1) Thread.sleep(100);
    List<String> expected = IntStream.rangeClosed(1, last).mapToObj(String::valueOf).toList();
    check(seen.equals(expected), "events of " + last + " writes: " + seen + "; errors of the watch: " + watchErrors);

    long lease = client.getLeaseClient().grant(600).get().getID();
    store.put(bytes(prefix + "/leased"), bytes("x"), PutOption.builder().withLeaseId(lease).build()).get();
    client.getLeaseClient().revoke(lease).get();
    var left = store.get(bytes(prefix + "/"), GetOption.builder().isPrefix(true).build()).get();
    check(left.getCount() == 0, "a key outlives its lease");

    long session = client.getLeaseClient().grant(600).get().getID();
    var lock = client.getLockClient().lock(bytes(prefix + "-lock"), session).get(10, TimeUnit.SECONDS);
    client.getLockClient().unlock(lock.getKey()).get();
    var election = client.getElectionClient();
    ByteSequence name = bytes(prefix + "-election");
    var won = election.campaign(name, session, bytes("one")).get(10, TimeUnit.SECONDS);
    check(election.leader(name).get().getKv().getValue().toString(UTF_8).equals("one"), "another one leads");
    election.resign(won.getLeader()).get();
  }

  public static void main(String[] arguments) {
    TCP_METRICS.setLevel(Level.WARNING);
    String[] endpoints =
        Arrays.stream(arguments[0].split(",")).map(address -> "http://" + address).toArray(String[]::new);
    try (var client = RepeatWrites.addTo(io.etcd.jetcd.Client.builder().endpoints(endpoints)).build()) {
      run(client, arguments[1], Integer.parseInt(arguments[2]));
    } catch (Exception error) {
      System.out.println(error);
      System.exit(1);
    }
    System.exit(0);
  }
}
