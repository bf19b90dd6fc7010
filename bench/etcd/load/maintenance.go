package main

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"
)

const maintenanceTimeout = 5 * time.Minute

// save writes a backup of the first member to job.File, as `etcdctl snapshot save` does.
func save(c *cluster) func(int) {
	return c.maintenance(func(ctx context.Context) error {
		_, err := snapshot.SaveWithVersion(ctx, zap.NewNop(), clientv3.Config{Endpoints: c.Endpoints[:1], TLS: c.tlsConfig()}, job.File)
		return err
	})
}

// defragment rewrites the database of the first member.
func defragment(c *cluster) func(int) {
	return c.maintenance(func(ctx context.Context) error {
		_, err := c.clients[0].Defragment(ctx, c.Endpoints[0])
		return err
	})
}

// maintenance makes one long call the only operation of a slice.
func (c *cluster) maintenance(call func(ctx context.Context) error) func(int) {
	return func(int) {
		defer c.record(time.Now())
		ctx, cancel := context.WithTimeout(context.Background(), maintenanceTimeout)
		defer cancel()
		c.check(call(ctx))
	}
}
