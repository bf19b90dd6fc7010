// Package synod makes etcd's Go client retry writes without executing them twice.
//
// [New] takes the place of [clientv3.New]. The client that it returns sends each write with a [RequestKey], by which
// Synod recognizes a repetition, and retries it until the context ends. It also leaves a member that has fallen silent.
//
// A write that fails was not executed, unless the error matches [ErrOutcomeUnknown]. That also holds if the server is
// etcd, to which the client never repeats a write that may have arrived.
package synod

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// A clerk holds what the calls of one client share. Its interceptors run directly above gRPC.
type clerk struct {
	// login is nil unless the client has a password.
	login *login
	// maxAttempts is 0 if only the context limits a call.
	maxAttempts uint
	firstPause  time.Duration
	// keysRefused is the time at which a server last refused a request key.
	keysRefused atomic.Pointer[time.Time]
}

// New returns a client for a cluster of Synod or etcd. Like [clientv3.New], it waits for the cluster only to log in or
// to check its version, and for at most config.DialTimeout.
//
// Interceptors in config.DialOptions see each call once, however many attempts it takes. A service config in those
// options is ignored. The fields Username and Password of the returned client are empty, and must stay so.
func New(config clientv3.Config) (*clientv3.Client, error) {
	c := &clerk{
		maxAttempts: config.MaxUnaryRetries,
		firstPause:  cmp.Or(config.BackoffWaitBetween, 10*time.Millisecond),
	}

	// clientv3 repeats calls above all other interceptors, for instance after it has logged in again. To the clerk, that
	// would be a new call with a new key and no doubt. So the clerk takes over both the retries and the logins.
	config.MaxUnaryRetries = 1
	if config.Username != "" && config.Password != "" && config.Token == "" {
		c.login = newLogin(config.Username, config.Password)
		config.Username, config.Password = "", ""
	}

	// By default, gRPC waits for up to two minutes before it tries a member again.
	reconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
		MinConnectTimeout: 20 * time.Second,
	})
	config.DialOptions = slices.Concat([]grpc.DialOption{reconnect}, config.DialOptions, []grpc.DialOption{
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"` + balancerName + `": {}}]}`),
		grpc.WithChainUnaryInterceptor(c.interceptCall),
		grpc.WithChainStreamInterceptor(c.interceptStream),
	})

	client, err := clientv3.New(config)
	if err != nil || c.login == nil {
		return client, err
	}
	ctx := client.Ctx()
	if config.DialTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, config.DialTimeout)
		defer cancel()
	}
	c.login.cluster.Store(client.ActiveConnection())
	if err := c.login.renew(ctx, client.ActiveConnection(), c.login.current()); err != nil {
		err = clientv3.ContextError(ctx, err)
		client.Close()
		return nil, err
	}
	return client, nil
}
