package main

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const watchStreams = 100

// fanOut sends 20 changes per second to many watchers of one key.
func fanOut(r *run) { watchKeys(r, 1, 1, 50*time.Millisecond) }

// watch changes keys that have one watcher each, as fast as 8 clients can.
func watch(r *run) { watchKeys(r, *keys, 8, time.Nanosecond) }

// watchKeys records each event with the time since its put began.
func watchKeys(r *run, watchedKeys, writers int, interval time.Duration) {
	epoch := time.Now()
	r.parallel(watchStreams, func(stream int, client *clientv3.Client) {
		watcher := clientv3.NewWatcher(client)
		for n := stream; n < *keys; n += watchStreams {
			r.onEvents(watcher.Watch(context.Background(), key(n%watchedKeys), clientv3.WithCreatedNotify()), func(event *clientv3.Event) time.Time {
				return epoch.Add(time.Duration(binary.BigEndian.Uint64(event.Kv.Value)))
			})
		}
	})
	r.measureAlone(func() {
		var puts atomic.Int64
		r.parallel(writers, func(_ int, client *clientv3.Client) {
			for ticks := time.Tick(interval); r.hasTimeLeft(); <-ticks {
				stamp := binary.BigEndian.AppendUint64(nil, uint64(time.Since(epoch)))
				must(func(ctx context.Context) error {
					_, err := client.Put(ctx, key(int(puts.Add(1))%watchedKeys), string(stamp)+value())
					return err
				})
			}
		})
		r.awaitEvents(int(puts.Load()) * *keys / watchedKeys)
	})
}

// onEvents waits until a watch is created, and then records the time since the cause of each event.
func (r *run) onEvents(responses clientv3.WatchChan, causedAt func(*clientv3.Event) time.Time) {
	select {
	case <-responses:
	case <-time.After(*timeout):
		fail("a watch was not created within %v", *timeout)
	}
	go func() {
		for response := range responses {
			if err := response.Err(); err != nil {
				r.record(0, err)
			}
			for _, event := range response.Events {
				r.record(time.Since(causedAt(event)), nil)
			}
		}
	}()
}
