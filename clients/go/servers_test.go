package synod_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"
	synod "synod.invalid/synod.git/clients/go"
)

// A step is what a server does with one request.
type step func(*server, grpc.ServerStream) error

func reply(message any) step {
	return func(_ *server, stream grpc.ServerStream) error { return stream.SendMsg(message) }
}

func fail(err error) step { return func(*server, grpc.ServerStream) error { return err } }

func refuse(code codes.Code, reason string) step {
	refusal, _ := status.New(code, reason).WithDetails(&errdetails.ErrorInfo{Domain: "synod", Reason: reason})
	return fail(refusal.Err())
}

func askToWait(milliseconds string) step {
	return func(s *server, stream grpc.ServerStream) error {
		stream.SetTrailer(metadata.Pairs("synod-retry-after-ms", milliseconds))
		return refuse(codes.ResourceExhausted, "QUEUE_FULL")(s, stream)
	}
}

func after(delay time.Duration, next step) step {
	return func(s *server, stream grpc.ServerStream) error {
		select {
		case <-time.After(delay):
			return next(s, stream)
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

func disconnect(s *server, stream grpc.ServerStream) error {
	s.mu.Lock()
	for _, conn := range s.conns {
		conn.Close()
	}
	s.mu.Unlock()
	return ignore(s, stream)
}

func hang(s *server, stream grpc.ServerStream) error {
	s.freeze()
	return ignore(s, stream)
}

var (
	succeed     = reply(&emptypb.Empty{})
	ignore      = after(time.Hour, succeed)
	unknownPath = fail(status.Error(codes.Unimplemented, "unknown service"))
)

// A request is what a server has seen of an attempt.
type request struct {
	server           *server
	path, key, token string
}

// A cluster has servers that follow one script for unary calls, and succeed once it is used up.
type cluster struct {
	t       *testing.T
	servers []*server
	config  clientv3.Config

	mu       sync.Mutex
	script   []step
	requests []request
	// loginScript is the script for logins. The nth login returns the token "tn".
	loginScript []step
	logins      int
	// endedToken is refused when a watch is created.
	endedToken string
	probes     int
	// health has the responses to probes. Other servers do not know the method.
	health map[*server]grpc_health_v1.HealthCheckResponse_ServingStatus
}

type server struct {
	address string

	mu    sync.Mutex
	conns []net.Conn
	// running is open while the server is frozen.
	running chan struct{}
}

// inVirtualTime runs a test with three servers in memory. It can assert durations, and fails if a goroutine stays behind.
func inVirtualTime(t *testing.T, name string, test func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{t: t}
			listeners := map[string]*bufconn.Listener{}
			for _, address := range []string{"a:1", "b:1", "c:1"} {
				listeners[address] = bufconn.Listen(1 << 20)
				c.serve(address, listeners[address])
			}
			c.config.DialOptions = []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				if listener := listeners[address]; listener != nil {
					return listener.DialContext(ctx)
				}
				return nil, fmt.Errorf("nothing listens at %s", address)
			})}
			test(t, c)
		})
	})
}

func onLoopback(t *testing.T, options ...grpc.ServerOption) *cluster {
	c := &cluster{t: t}
	for range 3 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		c.serve(listener.Addr().String(), listener, options...)
	}
	return c
}

func (c *cluster) serve(address string, listener net.Listener, options ...grpc.ServerOption) {
	s := &server{address: address, running: make(chan struct{})}
	close(s.running)
	handler := func(_ any, stream grpc.ServerStream) error { return c.handle(s, stream) }
	grpcServer := grpc.NewServer(append(options, grpc.UnknownServiceHandler(handler))...)
	go grpcServer.Serve(freezingListener{listener, s})
	c.t.Cleanup(func() {
		s.thaw()
		grpcServer.Stop()
	})
	c.servers = append(c.servers, s)
	c.config.Endpoints = append(c.config.Endpoints, address)
	c.config.Logger = zap.NewNop()
}

func (c *cluster) connect(script ...step) *clientv3.Client {
	c.play(script...)
	client, err := synod.New(c.config)
	check(c.t, err)
	c.t.Cleanup(func() { client.Close() })
	return client
}

// connectAll returns a client that has a connection to each running server. It works only in virtual time.
func (c *cluster) connectAll(script ...step) *clientv3.Client {
	client := c.connect(script...)
	client.ActiveConnection().Connect()
	synctest.Wait()
	return client
}

func (c *cluster) usePassword() { c.config.Username, c.config.Password = "user", "secret" }

// play replaces the script, and forgets the requests.
func (c *cluster) play(script ...step) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.script, c.requests = script, nil
}

func (c *cluster) seen() []request {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.requests)
}

func (c *cluster) handle(s *server, stream grpc.ServerStream) error {
	path, _ := grpc.MethodFromServerStream(stream)
	md, _ := metadata.FromIncomingContext(stream.Context())
	seen := request{s, path, strings.Join(append(md["synod-request-id"], md["synod-request-start"]...), " "), strings.Join(md["token"], " ")}
	next := c.record(seen)
	switch path {
	case pb.Watch_Watch_FullMethodName:
		return c.serveWatches(stream, seen.token)
	case pb.Lease_LeaseKeepAlive_FullMethodName:
		return serveKeepAlives(stream)
	}
	if err := stream.RecvMsg(&emptypb.Empty{}); err != nil {
		return err
	}
	return next(s, stream)
}

// record notes a request, and returns its step.
func (c *cluster) record(seen request) step {
	c.mu.Lock()
	defer c.mu.Unlock()
	script, next := &c.script, succeed
	switch seen.path {
	case "/grpc.health.v1.Health/Check":
		c.probes++
		if health, ok := c.health[seen.server]; ok {
			return reply(&grpc_health_v1.HealthCheckResponse{Status: health})
		}
		return unknownPath
	case pb.Auth_Authenticate_FullMethodName:
		c.logins++
		script, next = &c.loginScript, reply(&pb.AuthenticateResponse{Token: fmt.Sprint("t", c.logins)})
	default:
		c.requests = append(c.requests, seen)
	}
	if len(*script) > 0 {
		next, *script = (*script)[0], (*script)[1:]
	}
	return next
}

// serveWatches sends each watch one event, with the revision at which the watch begins.
func (c *cluster) serveWatches(stream grpc.ServerStream, token string) error {
	for id := int64(0); ; id++ {
		var request pb.WatchRequest
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		c.mu.Lock()
		hasEnded := token != "" && token == c.endedToken
		c.mu.Unlock()
		revision := request.GetCreateRequest().GetStartRevision()
		header := &pb.ResponseHeader{Revision: revision}
		if hasEnded {
			reason := "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
			stream.SendMsg(&pb.WatchResponse{Header: header, WatchId: -1, Created: true, Canceled: true, CancelReason: reason})
		} else if revision > 0 {
			stream.SendMsg(&pb.WatchResponse{Header: header, WatchId: id, Created: true})
			stream.SendMsg(&pb.WatchResponse{Header: header, WatchId: id, Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{ModRevision: revision}}}})
		}
	}
}

func serveKeepAlives(stream grpc.ServerStream) error {
	for {
		var request pb.LeaseKeepAliveRequest
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		stream.SendMsg(&pb.LeaseKeepAliveResponse{Header: &pb.ResponseHeader{}, ID: request.ID, TTL: 6})
	}
}

// freeze has the effect of SIGSTOP: connections are accepted and stay open, but nothing is read or written.
func (s *server) freeze() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = make(chan struct{})
}

func (s *server) thaw() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.running:
	default:
		close(s.running)
	}
}

func (s *server) awaitThaw() {
	s.mu.Lock()
	running := s.running
	s.mu.Unlock()
	<-running
}

type freezingListener struct {
	net.Listener
	server *server
}

func (l freezingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.server.mu.Lock()
	defer l.server.mu.Unlock()
	l.server.conns = append(l.server.conns, conn)
	return freezingConn{conn, l.server}, nil
}

type freezingConn struct {
	net.Conn
	server *server
}

func (c freezingConn) Read(buffer []byte) (int, error) {
	defer c.server.awaitThaw()
	return c.Conn.Read(buffer)
}

func (c freezingConn) Write(buffer []byte) (int, error) {
	c.server.awaitThaw()
	return c.Conn.Write(buffer)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, what string, found, expected T) {
	t.Helper()
	if found != expected {
		t.Errorf("%s: found %v, expected %v", what, found, expected)
	}
}

// limited returns a context that ends a test which would otherwise hang.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func put(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Put(ctx, "key", "value")
	return err
}

// describe has a letter for each request: K for one with the first request's key on a once path, and u for one without
// a key on a usual path.
func describe(requests []request) string {
	var letters strings.Builder
	for _, r := range requests {
		switch isOnce := strings.HasPrefix(r.path, "/synod.once.v1."); {
		case isOnce && r.key == requests[0].key && len(strings.Fields(r.key)) == 2:
			letters.WriteString("K")
		case !isOnce && r.key == "":
			letters.WriteString("u")
		default:
			fmt.Fprintf(&letters, "(%s %s)", r.path, r.key)
		}
	}
	return letters.String()
}
