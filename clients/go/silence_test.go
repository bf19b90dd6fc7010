package synod_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	synod "synod.invalid/synod.git/clients/go"
)

// openWatch returns a stream on which a watch was created. A watch of clientv3 would stop virtual time, because it waits
// for a global channel.
func openWatch(t *testing.T, client *clientv3.Client) pb.Watch_WatchClient {
	stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(limited(t))
	check(t, err)
	check(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{StartRevision: 1}}}))
	for range 2 {
		_, err = stream.Recv()
		check(t, err)
	}
	return stream
}

// promptly fails if an action takes longer than a hung member may delay it.
func promptly(t *testing.T, action func()) {
	t.Helper()
	began := time.Now()
	action()
	if took := time.Since(began); took > 4*time.Second {
		t.Errorf("took %v", took)
	}
}

func (c *cluster) wasUsed(s *server) bool {
	return slices.ContainsFunc(c.seen(), func(r request) bool { return r.server == s })
}

func TestHungMember(t *testing.T) {
	for name, call := range map[string]operation{"a write": put, "a long read": do(clientv3.OpGet("key", clientv3.WithPrefix()))} {
		inVirtualTime(t, name+" goes to another", func(t *testing.T, c *cluster) {
			client := c.connectAll(hang)
			promptly(t, func() { check(t, call(limited(t), client)) })
		})
	}
	inVirtualTime(t, "a write to etcd ends in doubt", func(t *testing.T, c *cluster) {
		client := c.connectAll(unknownPath, hang)
		promptly(t, func() { equal(t, "unknown", errors.Is(put(limited(t), client), synod.ErrOutcomeUnknown), true) })
		equal(t, "attempts", describe(c.seen()), "Ku")
	})
	inVirtualTime(t, "a write to the only member of etcd waits", func(t *testing.T, c *cluster) {
		c.config.Endpoints = c.config.Endpoints[:1]
		pause := func(s *server, stream grpc.ServerStream) error {
			s.freeze()
			time.AfterFunc(time.Minute, s.thaw)
			return succeed(s, stream)
		}
		check(t, put(limited(t), c.connectAll(unknownPath, pause)))
	})
	inVirtualTime(t, "it gets no calls until it runs again", func(t *testing.T, c *cluster) {
		client := c.connectAll()
		c.servers[0].freeze()
		// These calls end too early to notice the silence themselves.
		failures := 0
		for range 60 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			if put(ctx, client) != nil {
				failures++
			}
			cancel()
			time.Sleep(1500 * time.Millisecond)
		}
		equal(t, "failures", failures, 1)
		c.servers[0].thaw()
		time.Sleep(2 * time.Second)
		c.play()
		for range 3 {
			check(t, put(limited(t), client))
		}
		equal(t, "used again", c.wasUsed(c.servers[0]), true)
	})
	inVirtualTime(t, "the first connection and login do not wait for it", func(t *testing.T, c *cluster) {
		c.usePassword()
		c.servers[0].freeze()
		c.servers[1].freeze()
		promptly(t, func() { check(t, put(limited(t), c.connect())) })
	})
	inVirtualTime(t, "a login goes to another", func(t *testing.T, c *cluster) {
		c.usePassword()
		client := c.connectAll()
		c.loginScript = []step{hang}
		promptly(t, func() { openWatch(t, client) })
	})
	for delay := time.Duration(0); delay < 2*time.Second; delay += 251 * time.Millisecond {
		inVirtualTime(t, fmt.Sprint("a watch resumes after ", delay), func(t *testing.T, c *cluster) {
			c.usePassword()
			client := c.connectAll()
			stream := openWatch(t, client)
			time.Sleep(delay)
			c.seen()[0].server.freeze()
			promptly(t, func() {
				_, err := stream.Recv()
				equal(t, "the code", status.Code(err), codes.Unavailable)
				openWatch(t, client)
			})
		})
		inVirtualTime(t, fmt.Sprint("keep-alives resume after ", delay), func(t *testing.T, c *cluster) {
			renewals, err := c.connectAll().KeepAlive(limited(t), 1)
			check(t, err)
			<-renewals
			time.Sleep(delay)
			c.seen()[0].server.freeze()
			promptly(t, func() { equal(t, "renewed", <-renewals != nil, true) })
		})
	}
}

func TestCutOffMember(t *testing.T) {
	inVirtualTime(t, "it keeps its watch until another member serves", func(t *testing.T, c *cluster) {
		c.health = map[*server]grpc_health_v1.HealthCheckResponse_ServingStatus{}
		for _, s := range c.servers {
			c.health[s] = grpc_health_v1.HealthCheckResponse_NOT_SERVING
		}
		stream := openWatch(t, c.connectAll())
		time.Sleep(time.Minute)
		check(t, stream.Context().Err())
		other := c.servers[(slices.Index(c.servers, c.seen()[0].server)+1)%len(c.servers)]
		c.mu.Lock()
		c.health[other] = grpc_health_v1.HealthCheckResponse_SERVING
		c.mu.Unlock()
		promptly(t, func() {
			_, err := stream.Recv()
			equal(t, "the code", status.Code(err), codes.Unavailable)
		})
	})
}

func TestQuietMember(t *testing.T) {
	inVirtualTime(t, "it keeps its watch, and only it is probed", func(t *testing.T, c *cluster) {
		openWatch(t, c.connectAll())
		time.Sleep(time.Minute + time.Millisecond)
		equal(t, "streams", len(c.seen()), 1)
		c.mu.Lock()
		defer c.mu.Unlock()
		equal(t, "probes", c.probes, 60)
	})
}
