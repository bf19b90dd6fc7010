package main

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// key returns the nth key. Keys are about as long as those of Kubernetes, and do not sort in the order of n.
func key(n int) string {
	return fmt.Sprintf("%sregistry/objects/%016x/item-%08d", *prefix, uint64(n)*0x9e3779b97f4a7c15, n)
}

var noise = func() string {
	bytes := make([]byte, 4<<20)
	cryptorand.Read(bytes)
	return string(bytes)
}()

// value returns random bytes, so that a store cannot compress them.
func value() string {
	start := rand.IntN(len(noise) - *valueBytes)
	return noise[start : start+*valueBytes]
}

// fill writes each key once. A worker stops at its third consecutive error, so that a dead cluster ends the workload.
func fill(r *run) {
	var taken atomic.Int64
	r.measure(func(_ int, client *clientv3.Client) {
		for failures := 0; failures < 3; {
			first := int(taken.Add(int64(*batch))) - *batch
			if first >= *keys {
				return
			}
			var puts []clientv3.Op
			for n := first; n < min(first+*batch, *keys); n++ {
				puts = append(puts, clientv3.OpPut(key(n), value()))
			}
			op := puts[0]
			if *batch > 1 {
				op = clientv3.OpTxn(nil, puts, nil)
			}
			succeeded := r.request(func(ctx context.Context) error {
				_, err := client.Do(ctx, op)
				return err
			})
			if succeeded {
				failures = 0
			} else {
				failures++
			}
		}
	})
}

// get reads random keys with linearizable reads. A missing key counts as an error.
func get(r *run) {
	r.measure(func(_ int, client *clientv3.Client) {
		for r.hasTimeLeft() {
			r.request(func(ctx context.Context) error {
				response, err := client.Get(ctx, key(rand.IntN(*keys)))
				if err == nil && len(response.Kvs) == 0 {
					return errors.New("key not found")
				}
				return err
			})
		}
	})
}

// light sends a put and a get every 10 ms.
func light(r *run) {
	ops := []clientv3.Op{clientv3.OpPut(key(0), "x"), clientv3.OpGet(key(0))}
	r.measureAlone(func() {
		r.parallel(len(ops), func(worker int, client *clientv3.Client) {
			for ticks := time.Tick(10 * time.Millisecond); r.hasTimeLeft(); <-ticks {
				r.request(func(ctx context.Context) error {
					_, err := client.Do(ctx, ops[worker])
					return err
				})
			}
		})
	})
}

// update writes random keys as the Kubernetes API server does: put if mod_revision is the known one, otherwise get.
// Each worker has its own keys, so a conflict counts as an error.
func update(r *run) {
	if *keys < *inFlight {
		fail("update needs at least one key for each request in flight")
	}
	revisions := modRevisions(r.clients[0])
	r.measure(func(worker int, client *clientv3.Client) {
		for r.hasTimeLeft() {
			n := worker + *inFlight*rand.IntN(*keys / *inFlight)
			name := key(n)
			r.request(func(ctx context.Context) error {
				response, err := client.Txn(ctx).
					If(clientv3.Compare(clientv3.ModRevision(name), "=", revisions[n])).
					Then(clientv3.OpPut(name, value())).
					Else(clientv3.OpGet(name)).Commit()
				if err != nil {
					return err
				}
				if response.Succeeded {
					revisions[n] = response.Header.Revision
					return nil
				}
				revisions[n] = 0
				for _, current := range response.Responses[0].GetResponseRange().Kvs {
					revisions[n] = current.ModRevision
				}
				return errors.New("revision conflict")
			})
		}
	})
}

// modRevisions returns the mod_revision of each key by its number, or 0 if the key does not exist.
func modRevisions(client *clientv3.Client) []int64 {
	byName := map[string]int64{}
	from, end := *prefix, clientv3.GetPrefixRangeEnd(*prefix)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), *timeout)
		page, err := client.Get(ctx, from, clientv3.WithRange(end), clientv3.WithKeysOnly(), clientv3.WithLimit(10000))
		cancel()
		if err != nil {
			fail("cannot list the keys: %v", err)
		}
		for _, entry := range page.Kvs {
			byName[string(entry.Key)] = entry.ModRevision
		}
		if !page.More {
			break
		}
		from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
	revisions := make([]int64, *keys)
	for n := range revisions {
		revisions[n] = byName[key(n)]
	}
	return revisions
}
