package synod_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	synod "synod.invalid/synod.git/clients/go"
)

type operation func(context.Context, *clientv3.Client) error

func do(op clientv3.Op) operation {
	return func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.Do(ctx, op)
		return err
	}
}

func grant(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Grant(ctx, 10)
	return err
}

func addRole(ctx context.Context, client *clientv3.Client) error {
	_, err := client.RoleAdd(ctx, "role")
	return err
}

func putWithOwnKey(ctx context.Context, client *clientv3.Client) error {
	return put(synod.WithRequestKey(ctx, synod.NewRequestKey()), client)
}

func putWithLeader(ctx context.Context, client *clientv3.Client) error {
	return put(clientv3.WithRequireLeader(ctx), client)
}

func nested(op clientv3.Op) operation {
	return do(clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpGet("key")}, []clientv3.Op{clientv3.OpTxn(nil, nil, []clientv3.Op{op})}))
}

func TestRules(t *testing.T) {
	type steps = []step
	var (
		get         = do(clientv3.OpGet("key"))
		list        = do(clientv3.OpGet("key", clientv3.WithPrefix()))
		timedOut    = fail(rpctypes.ErrGRPCTimeout)
		tokenEnded  = fail(rpctypes.ErrGRPCInvalidAuthToken)
		noLeader    = fail(rpctypes.ErrGRPCNoLeader)
		notProposed = refuse(codes.Unavailable, "NOT_PROPOSED")
		expired     = refuse(codes.FailedPrecondition, "REQUEST_EXPIRED")
		inFuture    = refuse(codes.FailedPrecondition, "START_IN_FUTURE")
		internal    = fail(status.Error(codes.Internal, "reset"))
		calmed      = fail(status.Error(codes.ResourceExhausted, "stream terminated by RST_STREAM with error code: ENHANCE_YOUR_CALM"))
		tooLong     = reply(&pb.PutResponse{PrevKv: &mvccpb.KeyValue{Value: make([]byte, 2000)}})
	)
	for _, rule := range []struct {
		name   string
		call   operation
		script steps
		// attempts is in the notation of describe. If it ends with *, only its beginning is compared.
		attempts  string
		isUnknown bool
		// A known outcome must equal err or have code. An unknown outcome must wrap err.
		err  error
		code codes.Code
	}{
		{name: "a write needs one attempt", call: put, attempts: "K"},
		{name: "a write keeps its key", call: put, script: steps{disconnect, timedOut, ignore, notProposed, askToWait("5")}, attempts: "KKKKKK"},
		{name: "the key survives a login", call: put, script: steps{disconnect, tokenEnded}, attempts: "KKK"},
		{name: "doubt survives a login", call: put, script: steps{disconnect, tokenEnded, unknownPath, unknownPath, unknownPath}, attempts: "KKKK*", isUnknown: true},
		{name: "logins are limited", call: put, script: slices.Repeat(steps{tokenEnded}, 20), attempts: "KKKKKKKK", err: rpctypes.ErrInvalidAuthToken},
		{name: "a refusal is etcd's error", call: put, script: steps{notProposed, fail(rpctypes.ErrGRPCLeaseNotFound)}, attempts: "KK", err: rpctypes.ErrLeaseNotFound},
		{name: "a refusal leaves doubt", call: put, script: steps{timedOut, fail(rpctypes.ErrGRPCPermissionDenied)}, attempts: "KK", isUnknown: true, err: rpctypes.ErrPermissionDenied},
		{name: "a deadline leaves doubt", call: put, script: slices.Repeat(steps{ignore}, 20), attempts: "KKKKKK", isUnknown: true, err: context.DeadlineExceeded},
		{name: "a deadline adds no doubt", call: put, script: steps{askToWait("999000")}, attempts: "K", err: context.DeadlineExceeded},
		{name: "a slow write ends", call: put, script: slices.Repeat(steps{after(7*time.Second, succeed)}, 9), attempts: "KKK"},
		{name: "a quota is final", call: put, script: steps{refuse(codes.ResourceExhausted, "QUOTA_EXCEEDED")}, attempts: "K", code: codes.ResourceExhausted},
		{name: "etcd's overload is a refusal", call: put, script: steps{fail(rpctypes.ErrGRPCRequestTooManyRequests)}, attempts: "K", err: rpctypes.ErrTooManyRequests},
		{name: "a reset by a proxy leaves doubt", call: put, script: steps{calmed}, attempts: "K", isUnknown: true},
		{name: "a dropped response is final", call: put, script: steps{refuse(codes.FailedPrecondition, "RESPONSE_LOST")}, attempts: "K", isUnknown: true},
		{name: "a response that is too long leaves doubt", call: put, script: steps{tooLong}, attempts: "K", isUnknown: true},
		{name: "a request that is too long leaves none", call: do(clientv3.OpPut("key", strings.Repeat("v", 3<<20))), attempts: "*", code: codes.ResourceExhausted},
		{name: "an internal error is tried at each member", call: put, script: slices.Repeat(steps{internal}, 9), attempts: "KKK", isUnknown: true},
		{name: "a write waits for a leader", call: put, script: slices.Repeat(steps{noLeader}, 30), attempts: strings.Repeat("K", 31)},
		{name: "a write that requires a leader outlasts an election", call: putWithLeader, script: steps{noLeader, noLeader}, attempts: "KKK"},
		{name: "a write that requires a leader fails without", call: putWithLeader, script: slices.Repeat(steps{noLeader}, 30), attempts: "KKK*", err: rpctypes.ErrNoLeader},

		{name: "etcd gets no key", call: put, script: steps{unknownPath}, attempts: "Ku"},
		{name: "a fast clock costs the key", call: put, script: steps{inFuture}, attempts: "Ku"},
		{name: "a slow clock costs the key", call: put, script: steps{expired}, attempts: "Ku"},
		{name: "etcd gets no write after a lost connection", call: put, script: steps{unknownPath, disconnect}, attempts: "Ku", isUnknown: true},
		{name: "etcd gets no write after its timeout", call: put, script: steps{unknownPath, timedOut}, attempts: "Ku", isUnknown: true, err: rpctypes.ErrTimeout},
		{name: "etcd gets no write after it cancels one", call: put, script: steps{unknownPath, fail(rpctypes.ErrGRPCCanceled)}, attempts: "Ku", isUnknown: true},
		{name: "etcd gets no grant twice", call: grant, script: steps{unknownPath, timedOut}, attempts: "Ku", isUnknown: true},
		{name: "etcd gets a refused write again", call: put, script: steps{unknownPath, noLeader, tokenEnded, fail(rpctypes.ErrGRPCNotSupportedForLearner)}, attempts: "Kuuuu"},
		{name: "etcd may have executed a write above its quota", call: put, script: steps{unknownPath, fail(rpctypes.ErrGRPCNoSpace)}, attempts: "Ku", isUnknown: true, err: rpctypes.ErrNoSpace},
		{name: "etcd may take its time", call: put, script: steps{unknownPath, after(time.Minute, succeed)}, attempts: "Ku"},
		{name: "a write in doubt never drops its key", call: put, script: steps{timedOut, unknownPath, inFuture, expired}, attempts: "KKKK", isUnknown: true},
		{name: "a write in doubt finds Synod again", call: put, script: steps{timedOut, unknownPath}, attempts: "KKK"},

		{name: "an own key is never dropped", call: putWithOwnKey, script: steps{unknownPath, unknownPath, unknownPath}, attempts: "KKK", code: codes.Unimplemented},
		{name: "an own key in the future fails", call: putWithOwnKey, script: steps{inFuture, inFuture, inFuture}, attempts: "KKK", code: codes.FailedPrecondition},
		{name: "an own key that has expired may have been used", call: putWithOwnKey, script: steps{expired, expired, expired}, attempts: "KKK", isUnknown: true},

		{name: "a read is repeated", call: get, script: steps{disconnect, ignore, timedOut, tokenEnded}, attempts: "uuuuu"},
		{name: "a read is never in doubt", call: get, script: slices.Repeat(steps{ignore}, 20), attempts: "uuu*", err: context.DeadlineExceeded},
		{name: "a long read is not begun again", call: list, script: steps{after(9*time.Second, succeed)}, attempts: "u"},
		{name: "a transaction that reads is a read", call: nested(clientv3.OpGet("key")), script: steps{timedOut}, attempts: "uu"},
		{name: "a transaction with a nested write is a write", call: nested(clientv3.OpDelete("key")), script: steps{timedOut}, attempts: "KK"},
		{name: "another change is not repeated in doubt", call: addRole, script: steps{notProposed, timedOut}, attempts: "uu", isUnknown: true},
	} {
		inVirtualTime(t, rule.name, func(t *testing.T, c *cluster) {
			c.usePassword()
			c.config.MaxCallRecvMsgSize = 1000
			err := rule.call(limited(t), c.connectAll(rule.script...))

			attempts := describe(c.seen())
			if prefix, isOpen := strings.CutSuffix(rule.attempts, "*"); isOpen {
				equal(t, attempts+" begins with "+prefix, strings.HasPrefix(attempts, prefix), true)
				equal(t, "other kinds in "+attempts, strings.Trim(attempts, prefix+attempts[:min(1, len(attempts))]), "")
			} else {
				equal(t, "attempts", attempts, rule.attempts)
			}
			equal(t, "the outcome is unknown", errors.Is(err, synod.ErrOutcomeUnknown), rule.isUnknown)
			switch {
			case rule.isUnknown:
				equal(t, "the code", status.Code(err), codes.Unknown)
				if rule.err != nil && !errors.Is(err, rule.err) {
					t.Errorf("%v does not wrap %v", err, rule.err)
				}
			case rule.code != codes.OK:
				equal(t, "the code", status.Code(err), rule.code)
			default:
				equal(t, "the error", err, rule.err)
			}
		})
	}
}

func TestKeys(t *testing.T) {
	inVirtualTime(t, "each write has its own path and key", func(t *testing.T, c *cluster) {
		client, ctx := c.connect(), limited(t)
		client.Put(ctx, "key", "value")
		client.Delete(ctx, "key")
		client.Txn(ctx).Then(clientv3.OpPut("key", "value")).Commit()
		client.Compact(ctx, 1)
		client.Grant(ctx, 1)
		client.Revoke(ctx, 1)
		paths, keys := "", map[string]bool{}
		for _, r := range c.seen() {
			paths += strings.TrimPrefix(r.path, "/synod.once.v1")
			keys[r.key] = true
		}
		equal(t, "paths", paths, ".KV/Put.KV/DeleteRange.KV/Txn.KV/Compact.Lease/LeaseGrant.Lease/LeaseRevoke")
		equal(t, "keys", len(keys), 6)
	})
	inVirtualTime(t, "a refusal is remembered briefly, and not for an own key", func(t *testing.T, c *cluster) {
		client := c.connect(unknownPath)
		check(t, put(limited(t), client))
		c.play()
		check(t, put(limited(t), client))
		equal(t, "after the refusal", describe(c.seen()), "u")
		c.play()
		check(t, put(synod.WithRequestKey(limited(t), synod.RequestKey{ID: "mine", Start: time.UnixMilli(1234)}), client))
		equal(t, "the own key", c.seen()[0].key, "mine 1234")
		time.Sleep(6 * time.Second)
		c.play()
		check(t, put(limited(t), client))
		equal(t, "later", describe(c.seen()), "K")
	})
	inVirtualTime(t, "a malformed key is not sent", func(t *testing.T, c *cluster) {
		client, now := c.connect(), time.Now()
		for _, key := range []synod.RequestKey{{ID: "no start"}, {Start: now}, {ID: "ü", Start: now}, {ID: strings.Repeat("i", 129), Start: now}} {
			equal(t, key.ID, status.Code(put(synod.WithRequestKey(limited(t), key), client)), codes.InvalidArgument)
		}
		equal(t, "attempts", len(c.seen()), 0)
	})
	inVirtualTime(t, "an id in the caller's metadata stays as it is", func(t *testing.T, c *cluster) {
		check(t, put(metadata.AppendToOutgoingContext(limited(t), "synod-request-id", "mine"), c.connect()))
		equal(t, "attempts", describe(c.seen()), "(/etcdserverpb.KV/Put mine)")
	})
}

func TestCalls(t *testing.T) {
	inVirtualTime(t, "a write that was never sent is not in doubt", func(t *testing.T, c *cluster) {
		client := c.connectAll()
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		equal(t, "with an ended context", put(cancelled, client), context.Canceled)
		client.SetEndpoints("nowhere:1")
		equal(t, "without a connection", put(limited(t), client), context.DeadlineExceeded)
	})
	inVirtualTime(t, "a cancelled write is in doubt", func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		err := put(ctx, c.connect(ignore))
		equal(t, err.Error(), errors.Is(err, synod.ErrOutcomeUnknown) && errors.Is(err, context.Canceled), true)
	})
	inVirtualTime(t, "a retry waits as long as the server asks", func(t *testing.T, c *cluster) {
		began := time.Now()
		check(t, put(limited(t), c.connect(askToWait("1500"))))
		equal(t, "duration", time.Since(began), 1500*time.Millisecond)
	})
	inVirtualTime(t, "a member that fails an attempt is avoided", func(t *testing.T, c *cluster) {
		client := c.connectAll(fail(rpctypes.ErrGRPCNoLeader))
		for range 6 {
			check(t, put(limited(t), client))
		}
		seen := c.seen()
		equal(t, "used again", slices.ContainsFunc(seen[1:], func(r request) bool { return r.server == seen[0].server }), false)
	})
	inVirtualTime(t, "MaxUnaryRetries limits the attempts", func(t *testing.T, c *cluster) {
		c.config.MaxUnaryRetries = 2
		err := put(limited(t), c.connect(slices.Repeat([]step{fail(rpctypes.ErrGRPCNoLeader)}, 9)...))
		equal(t, "the error", err, rpctypes.ErrNoLeader)
		equal(t, "attempts", describe(c.seen()), "KK")
	})
	inVirtualTime(t, "the caller's interceptor sees one call", func(t *testing.T, c *cluster) {
		methods := ""
		c.config.DialOptions = append(c.config.DialOptions, grpc.WithChainUnaryInterceptor(
			func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
				methods += method
				return invoke(ctx, method, request, reply, conn, options...)
			}))
		check(t, put(limited(t), c.connect(disconnect)))
		equal(t, "methods", methods, pb.KV_Put_FullMethodName)
	})
	inVirtualTime(t, "Close ends calls and streams", func(t *testing.T, c *cluster) {
		client := c.connectAll(hang)
		time.AfterFunc(time.Second, func() { client.Close() })
		err := put(context.Background(), client)
		equal(t, err.Error(), errors.Is(err, synod.ErrOutcomeUnknown), true)
		equal(t, "a later call", clientv3.IsConnCanceled(put(context.Background(), client)), true)
	})
}

func TestLogins(t *testing.T) {
	inVirtualTime(t, "calls share one new token", func(t *testing.T, c *cluster) {
		c.usePassword()
		client := c.connect(slices.Repeat([]step{after(time.Second, fail(rpctypes.ErrGRPCInvalidAuthToken))}, 10)...)
		var calls sync.WaitGroup
		for range 10 {
			calls.Go(func() { equal(t, "the error", put(limited(t), client), nil) })
		}
		calls.Wait()
		equal(t, "logins", c.logins, 2)
		equal(t, "the last token", c.seen()[19].token, "t2")
	})
	inVirtualTime(t, "a wrong password fails at once", func(t *testing.T, c *cluster) {
		c.usePassword()
		c.loginScript = []step{fail(rpctypes.ErrGRPCAuthFailed)}
		_, err := synod.New(c.config)
		equal(t, "the error", err, rpctypes.ErrAuthFailed)
	})
	inVirtualTime(t, "DialTimeout limits the first login", func(t *testing.T, c *cluster) {
		c.usePassword()
		c.config.Endpoints, c.config.DialTimeout = []string{"nowhere:1"}, time.Minute
		_, err := synod.New(c.config)
		equal(t, "the error", err, context.DeadlineExceeded)
	})
	inVirtualTime(t, "a failed login leaves doubt", func(t *testing.T, c *cluster) {
		c.usePassword()
		client := c.connect(disconnect, fail(rpctypes.ErrGRPCInvalidAuthToken))
		c.loginScript = []step{fail(rpctypes.ErrGRPCAuthFailed)}
		err := put(limited(t), client)
		equal(t, err.Error(), errors.Is(err, synod.ErrOutcomeUnknown) && errors.Is(err, rpctypes.ErrAuthFailed), true)
	})
	inVirtualTime(t, "authentication may begin later", func(t *testing.T, c *cluster) {
		c.usePassword()
		c.loginScript = []step{fail(rpctypes.ErrGRPCAuthNotEnabled)}
		check(t, put(limited(t), c.connect(fail(rpctypes.ErrGRPCUserEmpty))))
		equal(t, "tokens", c.seen()[0].token+","+c.seen()[1].token, ",t2")
	})
	inVirtualTime(t, "a given token is sent and not renewed", func(t *testing.T, c *cluster) {
		c.config.Token = "given"
		equal(t, "the error", put(limited(t), c.connect(fail(rpctypes.ErrGRPCInvalidAuthToken))), rpctypes.ErrInvalidAuthToken)
		equal(t, "the token", c.seen()[0].token, "given")
	})
}
