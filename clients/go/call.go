package synod

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	// After a server has refused a key, writes go without one for this long, so that those to etcd need one round trip.
	keylessPeriod = 5 * time.Second
	// A call with clientv3.WithRequireLeader outlasts an election of this length.
	leaderPatience = 2 * time.Second
	// A call ends when this many attempts in a row had their token refused.
	maxTokenRefusals = 8
	maxPause         = 500 * time.Millisecond
)

type callKind int

const (
	// A read can always be repeated.
	read callKind = iota
	// A keyed write goes to a path of oncePaths, and can be repeated with its key.
	keyed
	// Any other change is repeated only if no attempt can have been executed.
	keyless
)

// A call is one request with all its attempts.
type call struct {
	*clerk
	kind   callKind
	method string
	conn   *grpc.ClientConn
	invoke func(ctx context.Context, path string, options ...grpc.CallOption) error

	// All attempts of a keyed write send the same key. If it is the caller's own, the write never goes without it.
	key      RequestKey
	isOwnKey bool
	// inDoubt is set once an attempt of a change may have been executed, and stays set.
	inDoubt bool

	// The time limit of an attempt doubles with each stall, that is, each attempt that a member left unanswered.
	firstTimeout time.Duration
	stalls       int
	// rejections counts the errors that are worth one try at each member.
	rejections int
	// tokenRefusals and leaderlessSince describe the latest run of such errors.
	tokenRefusals   int
	leaderlessSince time.Time
}

// A failure is what is known about an attempt that has failed.
type failure struct {
	err error
	// route says which member got the attempt, if any did.
	route *route
	// token is the one with which the attempt was sent.
	token *token
	// retryAfter is the pause that the server has asked for, if hasRetryAfter is set.
	retryAfter    time.Duration
	hasRetryAfter bool
}

func (c *clerk) interceptCall(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoker grpc.UnaryInvoker, options ...grpc.CallOption) error {
	call := call{clerk: c, kind: keyless, method: method, conn: conn, firstTimeout: firstTimeout(request)}
	call.invoke = func(ctx context.Context, path string, more ...grpc.CallOption) error {
		return invoker(ctx, path, request, reply, conn, append(more, options...)...)
	}
	call.key, call.isOwnKey = ctx.Value(ownKey{}).(RequestKey)
	switch {
	case isRead(request):
		call.kind = read
	case oncePaths[method] == "":
	case call.isOwnKey:
		if err := call.key.validate(); err != nil {
			return err
		}
		call.kind = keyed
	case c.expectsKeys() && !hasOwnMetadata(ctx):
		call.kind, call.key = keyed, NewRequestKey()
	}

	err := call.run(ctx)
	if err != nil && call.inDoubt {
		return newUnknownOutcome(ctx, err)
	}
	return err
}

func (c *clerk) expectsKeys() bool {
	refused := c.keysRefused.Load()
	return refused == nil || time.Since(*refused) > keylessPeriod
}

// run makes attempts until one succeeds, or another would be unsafe or useless.
func (c *call) run(ctx context.Context) error {
	var pause time.Duration
	for attempts := uint(1); ctx.Err() == nil; attempts++ {
		failed := c.attempt(ctx)
		if failed == nil {
			return nil
		}
		if ctx.Err() != nil {
			break
		}
		if c.dropKey(failed) {
			// The refusal of the key does not count as an attempt.
			attempts--
			continue
		}
		if !c.shouldRetry(ctx, failed) || attempts == c.maxAttempts {
			return failed.err
		}
		if failed.token != nil && isTokenRefusal(failed.err) {
			if err := c.login.renew(ctx, c.conn, failed.token); err != nil {
				return err
			}
		}
		select {
		case <-time.After(max(pause/2+rand.N(pause/2+1), failed.retryAfter)):
		case <-ctx.Done():
		}
		pause = max(c.firstPause, min(2*pause, maxPause))
	}
	return status.FromContextError(ctx.Err()).Err()
}

// attempt sends the request once, and returns nil if that succeeds. It records doubt and stalls.
func (c *call) attempt(ctx context.Context) *failure {
	route := &route{}
	if c.kind == keyless {
		// Such a change has only one chance, and therefore gets all of the caller's time.
		ctx, route.cancel = context.WithCancel(ctx)
		route.onSilence = leaveUnlessAlone
	} else {
		ctx, route.cancel = context.WithTimeout(ctx, c.firstTimeout<<min(c.stalls, 10))
		// A large message on a slow link looks like silence, so later attempts are left to their time limit.
		if c.stalls < 2 {
			route.onSilence = leave
		}
	}
	defer route.cancel()
	ctx = route.attach(ctx)
	path := c.method
	if c.kind == keyed {
		ctx, path = c.key.attach(ctx), oncePaths[c.method]
	}
	ctx, token := c.login.attach(ctx, c.method)

	var header, trailer metadata.MD
	err := c.invoke(ctx, path, grpc.Header(&header), grpc.Trailer(&trailer))
	if err == nil {
		return nil
	}
	failed := &failure{err: route.explain(err), route: route, token: token}
	if route.member == nil {
		return failed
	}
	if values := trailer.Get("synod-retry-after-ms"); len(values) > 0 {
		milliseconds, err := strconv.ParseUint(values[0], 10, 32)
		failed.retryAfter, failed.hasRetryAfter = time.Duration(milliseconds)*time.Millisecond, err == nil
	}
	code := status.Code(failed.err)
	if code == codes.DeadlineExceeded || errors.Is(failed.err, errSilent) {
		c.stalls++
	}
	// gRPC rejects a response above the client's size limit with the same code as a server that refuses a request.
	lostResponse := code == codes.ResourceExhausted && len(header) > 0 && reasonOf(err) == ""
	// An earlier process may have sent the caller's own key, and the store no longer knows.
	forgotten := c.kind == keyed && c.isOwnKey && reasonOf(err) == "REQUEST_EXPIRED"
	if c.kind != read && (!provesRefusal(failed.err) || lostResponse || forgotten) {
		c.inDoubt = true
	}
	return failed
}

// refusesKey reports whether the server would have taken the write only without its key.
func (c *call) refusesKey(err error) bool {
	if c.kind != keyed {
		return false
	}
	reason := reasonOf(err)
	return status.Code(err) == codes.Unimplemented || reason == "START_IN_FUTURE" || reason == "REQUEST_EXPIRED"
}

// dropKey makes the call keyless if its key was refused and it is safe to go without. It reports whether it did.
func (c *call) dropKey(failed *failure) bool {
	if c.inDoubt || c.isOwnKey || !c.refusesKey(failed.err) {
		return false
	}
	c.kind = keyless
	c.keysRefused.Store(new(time.Now()))
	return true
}

// shouldRetry decides on another attempt. If the member may be at fault, it steers attempts to the others.
func (c *call) shouldRetry(ctx context.Context, failed *failure) bool {
	code, known := status.Code(failed.err), rpctypes.Error(failed.err)
	if !isTokenRefusal(failed.err) {
		c.tokenRefusals = 0
	}
	if known != rpctypes.ErrNoLeader {
		c.leaderlessSince = time.Time{}
	} else if c.leaderlessSince.IsZero() {
		c.leaderlessSince = time.Now()
	}

	retry := false
	switch {
	case failed.route.member == nil:
		// Either no member was connected in time, or the client is closed.
		return code == codes.DeadlineExceeded
	case isTokenRefusal(failed.err):
		c.tokenRefusals++
		// A client with a certificate has no token, and needs only to repeat a call that raced with a change of rights.
		canCure := failed.token != nil || known == rpctypes.ErrAuthOldRevision
		return canCure && c.tokenRefusals < maxTokenRefusals
	case code == codes.ResourceExhausted:
		retry = failed.hasRetryAfter
	case known == rpctypes.ErrNoLeader && hasMetadata(ctx, rpctypes.MetadataRequireLeaderKey):
		failed.route.member.avoid()
		retry = time.Since(c.leaderlessSince) < leaderPatience
	case code == codes.Unavailable, code == codes.DeadlineExceeded, code == codes.Canceled:
		failed.route.member.avoid()
		retry = true
	case code == codes.Internal, known == rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner), c.refusesKey(failed.err):
		failed.route.member.avoid()
		c.rejections++
		retry = c.rejections < failed.route.members
	}
	return retry && !(c.kind == keyless && c.inDoubt)
}
