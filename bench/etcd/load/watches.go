package main

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const watchStreams = 100

var epoch = time.Now()

// watch changes keys that have one watcher each.
func watch(c *cluster) func(int) {
	events := c.openWatches(key)
	return func(slice int) {
		c.each(job.Count, func(n int, client *clientv3.Client) {
			c.send(client, stampedPut(key((slice*job.Count+n)%job.Keys)))
		})
		c.awaitEvents(events, (slice+1)*job.Count)
	}
}

// fanOut sends 20 changes per second to many watchers of one key.
func fanOut(c *cluster) func(int) {
	events := c.openWatches(func(int) string { return key(0) })
	return func(slice int) {
		every(50*time.Millisecond, func() { c.send(c.clients[0], stampedPut(key(0))) })
		c.awaitEvents(events, (slice+1)*job.Count*job.Keys)
	}
}

// stampedPut begins the value with the current time, from which a watcher computes the latency of the event.
func stampedPut(name string) clientv3.Op {
	stamp := binary.BigEndian.AppendUint64(nil, uint64(time.Since(epoch)))
	return clientv3.OpPut(name, string(stamp)+value()[len(stamp):])
}

// openWatches creates job.Keys watchers that record each event as an operation, and returns the counter of their events.
func (c *cluster) openWatches(keyOf func(watcher int) string) *atomic.Int64 {
	var events atomic.Int64
	receive := func(responses clientv3.WatchChan) {
		for response := range responses {
			c.check(response.Err())
			for _, event := range response.Events {
				c.record(epoch.Add(time.Duration(binary.BigEndian.Uint64(event.Kv.Value))))
				events.Add(1)
			}
		}
	}
	// Watch returns when the store has created the watcher, and has no timeout of its own.
	limit := time.AfterFunc(timeout, func() { c.check(errors.New("the watchers were not created in time")) })
	defer limit.Stop()
	c.each(watchStreams, func(stream int, _ *clientv3.Client) {
		watcher := clientv3.NewWatcher(c.clients[stream%connections])
		for n := stream; n < job.Keys; n += watchStreams {
			go receive(watcher.Watch(context.Background(), keyOf(n)))
		}
	})
	return &events
}
