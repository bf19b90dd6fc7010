// Load runs one workload against several clusters in alternation, and prints a JSON array with a result for each cluster.
// Its only argument is a job in JSON, which bench/load/slices.ts writes.
package main

import (
	"encoding/json"
	"fmt"
	"os"
)

// A workload prepares a cluster, which is not measured, and returns the function that runs one slice of load.
var workloads = map[string]func(c *cluster) func(slice int){
	"put": put, "get": get, "update": update, "pages": pages, "light": light,
	"watch": watch, "fan-out": fanOut, "kubernetes": kubernetes, "neighbour": neighbour, "busy-get": busyGet,
	"save": save, "defragment": defragment,
	"json-put": jsonPut, "json-get": jsonGet, "json-page": jsonPage, "lease": lease, "renew": renew, "lock": lock,
}

// The fields of the job are described in bench/load/slices.ts.
var job struct {
	Workload   string
	Slices     int
	Count      int
	Clients    int
	Prefix     string
	Keys       int
	ValueBytes int
	IsPaced    bool
	PerSecond  int
	File       string
	Clusters   []*cluster
}

func main() {
	if len(os.Args) != 2 {
		check(fmt.Errorf("expected a job as the only argument; use make bench"))
	}
	check(json.Unmarshal([]byte(os.Args[1]), &job))
	prepare, isKnown := workloads[job.Workload]
	if !isKnown {
		check(fmt.Errorf("unknown workload %q", job.Workload))
	}
	for _, c := range job.Clusters {
		c.cacheFiles()
		c.connect()
		c.runSlice = prepare(c)
	}
	check(json.NewEncoder(os.Stdout).Encode(alternate(job.Clusters)))
}

// check exits on an error. A failed request ends the benchmark too, because the clusters would no longer do equal work.
func check(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", job.Workload, err)
		os.Exit(1)
	}
}
