package main

import (
	"cmp"
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const pageKeys = 500

// key returns the nth key. Keys are about as long as those of Kubernetes, and do not sort in the order of n.
func key(n int) string {
	return fmt.Sprintf("%sregistry/objects/%016x/item-%08d", job.Prefix, uint64(n)*0x9e3779b97f4a7c15, n)
}

var noise = func() string {
	bytes := make([]byte, 4<<20)
	cryptorand.Read(bytes)
	return string(bytes)
}()

// value returns random bytes, so that a store can neither compress them nor treat them as text.
func value() string {
	start := rand.IntN(len(noise) - job.ValueBytes)
	return noise[start : start+job.ValueBytes]
}

// put creates new keys.
func put(c *cluster) func(int) {
	return func(slice int) {
		c.each(job.Count, func(n int, client *clientv3.Client) {
			c.request(client, clientv3.OpPut(key(slice*job.Count+n), value()))
		})
	}
}

// get reads random keys with linearizable reads.
func get(c *cluster) func(int) {
	return func(int) {
		c.each(job.Count, func(_ int, client *clientv3.Client) {
			c.expect("keys", len(c.request(client, clientv3.OpGet(key(rand.IntN(job.Keys)))).Get().Kvs), 1)
		})
	}
}

// busyGet is get, while each client also sends one put after the other. Only the gets count as operations.
func busyGet(c *cluster) func(int) {
	read := get(c)
	return func(slice int) {
		var isOver atomic.Bool
		var writers sync.WaitGroup
		for _, client := range c.clients {
			writers.Go(func() {
				for !isOver.Load() {
					c.send(client, clientv3.OpPut(key(rand.IntN(job.Keys)), value()))
				}
			})
		}
		read(slice)
		isOver.Store(true)
		writers.Wait()
	}
}

// update writes random keys as the Kubernetes API server does: put if mod_revision is the known one, otherwise get.
func update(c *cluster) func(int) {
	revisions := map[string]*int64{}
	for _, entry := range c.send(c.clients[0], clientv3.OpGet(job.Prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())).Get().Kvs {
		revisions[string(entry.Key)] = &entry.ModRevision
	}
	c.expect("keys", len(revisions), job.Keys)
	return func(int) {
		// The keys of a slice are distinct, so no comparison may fail.
		chosen := rand.Perm(job.Keys)
		c.each(job.Count, func(n int, client *clientv3.Client) {
			name := key(chosen[n])
			response := c.request(client, clientv3.OpTxn(
				[]clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(name), "=", *revisions[name])},
				[]clientv3.Op{clientv3.OpPut(name, value())},
				[]clientv3.Op{clientv3.OpGet(name)})).Txn()
			if !response.Succeeded {
				c.check(fmt.Errorf("the revision of %s has changed", name))
			}
			*revisions[name] = response.Header.Revision
		})
	}
}

// pages lists all keys again and again, at the revision of the first page. A slice continues where the last one ended.
func pages(c *cluster) func(int) {
	from, end := job.Prefix, clientv3.WithRange(clientv3.GetPrefixRangeEnd(job.Prefix))
	found, revision := 0, int64(0)
	return func(int) {
		for range job.Count {
			page := c.request(c.clients[0], clientv3.OpGet(from, end, clientv3.WithRev(revision), clientv3.WithLimit(pageKeys))).Get()
			c.expect("keys", len(page.Kvs), min(pageKeys, job.Keys-found))
			found += len(page.Kvs)
			from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
			revision = cmp.Or(revision, page.Header.Revision)
			if found == job.Keys {
				from, found, revision = job.Prefix, 0, 0
			}
		}
	}
}

// every calls work job.Count times, once in each interval.
func every(interval time.Duration, work func()) {
	ticks := time.Tick(interval)
	for range job.Count {
		work()
		<-ticks
	}
}

// light sends a put and a get every 10 ms.
func light(c *cluster) func(int) {
	return func(int) {
		every(10*time.Millisecond, func() {
			c.request(c.clients[0], clientv3.OpPut(key(0), value()))
			c.request(c.clients[0], clientv3.OpGet(key(0)))
		})
	}
}

// neighbour floods the cluster with puts, which count as the operations. The latencies are those of a client with its own
// connections, which sends a short put and a get every 10 ms.
func neighbour(c *cluster) func(int) {
	quiet := c.newClient()
	return func(slice int) {
		flooded := make(chan struct{})
		go func() {
			c.each(job.Count, func(n int, client *clientv3.Client) {
				c.send(client, clientv3.OpPut(key(slice*job.Count+n), value()))
			})
			close(flooded)
		}()
		c.untimed += job.Count
		for ticks := time.Tick(10 * time.Millisecond); ; {
			c.request(quiet, clientv3.OpPut("quiet", "value"))
			c.request(quiet, clientv3.OpGet("quiet"))
			select {
			case <-flooded:
				return
			case <-ticks:
			}
		}
	}
}
