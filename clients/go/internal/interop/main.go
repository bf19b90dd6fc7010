// Interop uses a cluster as a program for etcd does, while replicas may fail: interop ENDPOINTS PREFIX SECONDS. Prints what went wrong.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	synod "synod.invalid/synod.git/clients/go"
)

const callLimit = 2 * time.Minute

func useKeys(ctx context.Context, client *clientv3.Client, prefix string) error {
	var middle int64
	for index := range 10 {
		answer, err := client.Put(ctx, fmt.Sprintf("%s/%d", prefix, index), strings.Repeat("v", index))
		if err != nil {
			return fmt.Errorf("put: %w", err)
		}
		if index == 4 {
			middle = answer.Header.Revision
		}
	}
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend)}
	all, err := client.Get(ctx, prefix+"/", append(options, clientv3.WithLimit(3))...)
	if err != nil || all.Count != 10 || !all.More || string(all.Kvs[0].Key) != prefix+"/9" {
		return fmt.Errorf("get the last three of ten: %v, %w", all, err)
	}
	before, err := client.Get(ctx, prefix+"/", clientv3.WithPrefix(), clientv3.WithRev(middle))
	if err != nil || before.Count != 5 {
		return fmt.Errorf("get the first five: %v, %w", before, err)
	}
	deleted, err := client.Delete(ctx, prefix+"/", clientv3.WithPrefix(), clientv3.WithPrevKV())
	if err != nil || deleted.Deleted != 10 || len(deleted.PrevKvs) != 10 {
		return fmt.Errorf("delete: %v, %w", deleted, err)
	}
	if _, err = client.Put(ctx, prefix, strings.Repeat("v", 1600*1024)); !errors.Is(err, rpctypes.ErrRequestTooLarge) {
		return fmt.Errorf("put 1.6 MB: %w", err)
	}
	return client.Sync(ctx)
}

// increment adds 1 to a counter without a condition, which is safe only for one client at a time whose writes run once.
func increment(ctx context.Context, client *clientv3.Client, key string) error {
	current, err := client.Get(ctx, key)
	if err != nil {
		return err
	}
	count := int64(0)
	if len(current.Kvs) > 0 {
		count = current.Kvs[0].Version
		if string(current.Kvs[0].Value) != strconv.FormatInt(count, 10) {
			return fmt.Errorf("the counter is %s after %d writes", current.Kvs[0].Value, count)
		}
	}
	_, err = client.Put(ctx, key, strconv.FormatInt(count+1, 10))
	return err
}

// countLocked increments a counter under a lock, in competition with others.
func countLocked(ctx context.Context, client *clientv3.Client, prefix string, end time.Time) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(600), concurrency.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("session: %w", err)
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, prefix+"-lock")
	for time.Now().Before(end) {
		if err = mutex.Lock(ctx); err != nil {
			return fmt.Errorf("lock: %w", err)
		}
		if err = increment(ctx, client, prefix+"-counter"); err != nil {
			return fmt.Errorf("increment: %w", err)
		}
		if err = mutex.Unlock(ctx); err != nil {
			return fmt.Errorf("unlock: %w", err)
		}
	}
	return nil
}

// watchCounter returns an error unless each value of the counter arrives once and in order, up to the last one.
func watchCounter(ctx context.Context, client *clientv3.Client, key string, last <-chan int64) error {
	seen, expected, revision := int64(0), int64(-1), int64(0)
	watch := func() clientv3.WatchChan {
		return client.Watch(clientv3.WithRequireLeader(ctx), key, clientv3.WithRev(revision+1))
	}
	events := watch()
	for seen != expected {
		select {
		case expected = <-last:
		case response, isOpen := <-events:
			if !isOpen || response.Err() != nil {
				// The client passes on the loss of a leader, after which it watches again.
				if !errors.Is(response.Err(), rpctypes.ErrNoLeader) {
					return fmt.Errorf("watch after %d events: %w", seen, response.Err())
				}
				events = watch()
				continue
			}
			revision = response.Header.Revision
			for _, event := range response.Events {
				if event.Kv.Version != seen+1 {
					return fmt.Errorf("version %d follows %d", event.Kv.Version, seen)
				}
				seen++
			}
		}
	}
	return nil
}

// lead wins an election, proclaims a value that others observe, and resigns.
func lead(ctx context.Context, client *clientv3.Client, name string, value string) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(600), concurrency.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("session: %w", err)
	}
	defer session.Close()
	election := concurrency.NewElection(session, name)
	if err = election.Campaign(ctx, value); err != nil {
		return fmt.Errorf("campaign: %w", err)
	}
	observed := <-election.Observe(ctx)
	if len(observed.Kvs) == 0 || string(observed.Kvs[0].Value) != value {
		return fmt.Errorf("observed %v while %s leads", observed, value)
	}
	return election.Resign(ctx)
}

// expire returns an error unless a key ends with its lease.
func expire(ctx context.Context, client *clientv3.Client, key string) error {
	begin := time.Now()
	granted, err := client.Grant(ctx, 6)
	if err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	put, err := client.Put(ctx, key, "short", clientv3.WithLease(granted.ID))
	if err != nil {
		return fmt.Errorf("put with a lease: %w", err)
	}
	for response := range client.Watch(ctx, key, clientv3.WithRev(put.Header.Revision+1)) {
		if len(response.Events) > 0 && response.Events[0].Type == clientv3.EventTypeDelete {
			if lived := time.Since(begin); lived < 5*time.Second {
				return fmt.Errorf("the lease of 6 s lived for %v", lived)
			}
			return nil
		}
	}
	return fmt.Errorf("the watch ended before the lease")
}

func run(endpoints []string, prefix string, duration time.Duration) error {
	client, err := synod.New(clientv3.Config{
		Endpoints:   endpoints,
		DialTimeout: callLimit,
		Logger:      zap.NewNop(),
	})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), duration+2*callLimit)
	defer cancel()
	if err = useKeys(ctx, client, prefix); err != nil {
		return err
	}
	last := make(chan int64, 1)
	end := time.Now().Add(duration)
	work := []func() error{
		func() error { return countLocked(ctx, client, prefix, end) },
		func() error { return countLocked(ctx, client, prefix, end) },
		func() error { return lead(ctx, client, prefix+"-election", "one") },
		func() error { return lead(ctx, client, prefix+"-election", "other") },
		func() error { return expire(ctx, client, prefix+"-short") },
	}
	results := make(chan error, len(work))
	for _, each := range work {
		go func() { results <- each() }()
	}
	watched := make(chan error, 1)
	go func() { watched <- watchCounter(ctx, client, prefix+"-counter", last) }()
	for range work {
		if err = errors.Join(err, <-results); err != nil {
			return err
		}
	}
	final, err := client.Get(ctx, prefix+"-counter")
	if err != nil {
		return err
	}
	last <- final.Kvs[0].Version
	return <-watched
}

func main() {
	seconds, err := strconv.Atoi(os.Args[3])
	if err == nil {
		err = run(strings.Split(os.Args[1], ","), os.Args[2], time.Duration(seconds)*time.Second)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}
