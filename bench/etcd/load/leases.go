package main

import (
	"context"
	"errors"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const ttlSeconds = 6

// eachKey calls do for the number of each key, with the usual number of calls in flight.
func (r *run) eachKey(do func(ctx context.Context, n int, client *clientv3.Client) error) {
	r.parallel(*inFlight, func(worker int, client *clientv3.Client) {
		for n := worker; n < *keys; n += *inFlight {
			must(func(ctx context.Context) error { return do(ctx, n, client) })
		}
	})
}

func putLeased(ctx context.Context, client *clientv3.Client, n int, seconds int64) (clientv3.LeaseID, error) {
	lease, err := client.Grant(ctx, seconds)
	if err != nil {
		return 0, err
	}
	_, err = client.Put(ctx, key(n), "x", clientv3.WithLease(lease.ID))
	return lease.ID, err
}

// leases counts the renewals that the client sends by itself. A lost lease counts as an error.
func leases(r *run) {
	ids := make([]clientv3.LeaseID, *keys)
	r.eachKey(func(ctx context.Context, n int, client *clientv3.Client) (err error) {
		if ids[n], err = putLeased(ctx, client, n, ttlSeconds); err != nil {
			return err
		}
		renewals, err := client.KeepAlive(context.Background(), ids[n])
		go func() {
			for range renewals {
				r.record(0, nil)
			}
			r.record(0, errors.New("a lease was lost"))
		}()
		return err
	})
	// The client renews a lease after a third of its TTL, and up to half a second later.
	r.measureAlone(func() { time.Sleep(max(*duration, ttlSeconds*time.Second/2)) })
	// Otherwise the next workload would pay for their expiry.
	r.eachKey(func(ctx context.Context, n int, client *clientv3.Client) error {
		client.Revoke(ctx, ids[n])
		return nil
	})
}

// expire lets all leases expire within one second, and records the deletion of each key with the time since then.
func expire(r *run) {
	var expiries sync.Map
	deletions := r.clients[0].Watch(context.Background(), *prefix, clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithCreatedNotify())
	r.onEvents(deletions, func(event *clientv3.Event) time.Time {
		expiry, _ := expiries.LoadOrStore(string(event.Kv.Key), time.Now())
		return expiry.(time.Time)
	})
	first := time.Now().Add(ttlSeconds * time.Second)
	r.eachKey(func(ctx context.Context, n int, client *clientv3.Client) error {
		ttl := max(2*time.Second, time.Until(first).Truncate(time.Second)+time.Second)
		expiries.Store(key(n), time.Now().Add(ttl))
		_, err := putLeased(ctx, client, n, int64(ttl.Seconds()))
		return err
	})
	time.Sleep(time.Until(first))
	r.keepsEarlyEvents = true
	r.measureAlone(func() { r.awaitEvents(*keys) })
}
