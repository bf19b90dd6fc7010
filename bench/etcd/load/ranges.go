package main

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// overAllKeys measures work that must reach each key once. Its rate is that of the keys.
func (r *run) overAllKeys(work func(client *clientv3.Client) int) {
	r.measureAlone(func() {
		if r.items = work(r.clients[0]); r.items != *keys {
			r.record(0, fmt.Errorf("found %d of %d keys", r.items, *keys))
		}
	})
}

// list reads the prefix in pages of a size, all at the revision of the first. With size 0, there is one page.
func list(pageKeys int64) func(r *run) {
	return func(r *run) {
		r.overAllKeys(func(client *clientv3.Client) (found int) {
			from, end, revision := *prefix, clientv3.GetPrefixRangeEnd(*prefix), int64(0)
			for {
				var page *clientv3.GetResponse
				if !r.request(func(ctx context.Context) (err error) {
					page, err = client.Get(ctx, from, clientv3.WithRange(end), clientv3.WithRev(revision), clientv3.WithLimit(pageKeys))
					return err
				}) {
					return found
				}
				if found += len(page.Kvs); !page.More {
					return found
				}
				if revision == 0 {
					revision = page.Header.Revision
				}
				from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
			}
		})
	}
}

// deletePrefix deletes all keys in one request.
func deletePrefix(r *run) {
	r.overAllKeys(func(client *clientv3.Client) (deleted int) {
		r.request(func(ctx context.Context) error {
			response, err := client.Delete(ctx, *prefix, clientv3.WithPrefix())
			if err == nil {
				deleted = int(response.Deleted)
			}
			return err
		})
		return deleted
	})
}
