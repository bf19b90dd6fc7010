// Load runs one workload against a cluster with etcd's Go client, and prints the result as one line of JSON.
// Before and after the measurement, it waits for a line of input, so that its caller can read the counters of the servers.
// To add a workload, write its function and enter it in the table below.
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// A workload prepares its data and then calls measure once.
var workloads = map[string]func(r *run){
	"put": fill, "get": get, "txn": update, "light": light,
	"pages": list(500), "list": list(0), "delete": deletePrefix,
	"fan-out": fanOut, "watch": watch, "leases": leases, "expire": expire,
}

var (
	endpoints   = flag.String("endpoints", "", "comma-separated client addresses of the members (required)")
	connections = flag.Int("connections", 4, "number of etcd clients; each connects to all members")
	inFlight    = flag.Int("in-flight", 64, "number of concurrent requests")
	prefix      = flag.String("prefix", "/bench/", "prefix of the keys")
	keys        = flag.Int("keys", 10000, "number of distinct keys, watchers or leases")
	valueBytes  = flag.Int("value-bytes", 256, "size of each value")
	batch       = flag.Int("batch", 1, "number of puts that fill sends in one transaction")
	duration    = flag.Duration("duration", 3*time.Second, "duration of workloads that have no end of their own")
	timeout     = flag.Duration("timeout", 15*time.Second, "timeout of each request")
)

func main() {
	flag.Usage = usage
	flag.Parse()
	workload, isKnown := workloads[flag.Arg(0)]
	if !isKnown || flag.NArg() != 1 || *endpoints == "" {
		usage()
		os.Exit(2)
	}
	if min(*connections, *inFlight, *keys, *batch) < 1 || *valueBytes < 0 || *valueBytes >= len(noise) {
		fail("counts must be at least 1, and values must be smaller than %d bytes", len(noise))
	}
	r := &run{}
	for range *connections {
		client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), Logger: zap.NewNop()})
		if err != nil {
			fail("%v", err)
		}
		r.clients = append(r.clients, client)
	}
	workload(r)
}

func usage() {
	names := slices.Sorted(maps.Keys(workloads))
	fmt.Fprintf(os.Stderr, "Usage: load -endpoints HOST:PORT,... [flags] %s\n", strings.Join(names, "|"))
	flag.PrintDefaults()
}

func fail(format string, values ...any) {
	fmt.Fprintf(os.Stderr, "load: "+format+"\n", values...)
	os.Exit(1)
}
