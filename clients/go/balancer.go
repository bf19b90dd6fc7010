package synod

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/base"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
)

const balancerName = "synod_responsive"

func init() { balancer.Register(poolBuilder{}) }

type poolBuilder struct{}

func (poolBuilder) Name() string { return balancerName }

func (poolBuilder) Build(conn balancer.ClientConn, _ balancer.BuildOptions) balancer.Balancer {
	p := &pool{conn: conn, links: resolver.NewEndpointMap[*link]()}
	p.turn.Store(uint64(rand.Uint32()))
	return p
}

// A pool is a gRPC balancer that keeps one connection to each endpoint, and replaces one that has fallen silent. A new
// connection gets calls only after the server's handshake, so a hung member gets none until it runs again.
type pool struct {
	conn balancer.ClientConn
	turn atomic.Uint64

	// mu guards the links and their fields.
	mu    sync.Mutex
	links *resolver.EndpointMap[*link]
}

// A link is the connection to one endpoint, established or not.
type link struct {
	endpoint resolver.Endpoint
	subConn  balancer.SubConn
	// member is nil unless the connection is ready.
	member *member
	// err is the reason why the last try to connect has failed. It is nil again once one succeeds.
	err error
}

func (p *pool) UpdateClientConnState(state balancer.ClientConnState) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.links
	p.links = resolver.NewEndpointMap[*link]()
	for _, endpoint := range state.ResolverState.Endpoints {
		if l, ok := old.Get(endpoint); ok {
			old.Delete(endpoint)
			p.links.Set(endpoint, l)
		} else if _, ok := p.links.Get(endpoint); !ok {
			p.connect(endpoint)
		}
	}
	p.publish()
	for _, l := range old.All() {
		l.retire()
		l.subConn.Shutdown()
	}
	return nil
}

func (p *pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links.All() {
		l.retire()
	}
	p.links = resolver.NewEndpointMap[*link]()
}

// The resolver of clientv3 reports no errors, links have their own listeners, and none stays idle.
func (p *pool) ResolverError(error)                                        {}
func (p *pool) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}
func (p *pool) ExitIdle()                                                  {}

// connect gives an endpoint a new link. The caller holds mu.
func (p *pool) connect(endpoint resolver.Endpoint) {
	l := &link{endpoint: endpoint}
	var err error
	//lint:ignore SA1019 Only several addresses are deprecated, and an endpoint of clientv3 has one.
	l.subConn, err = p.conn.NewSubConn(endpoint.Addresses, balancer.NewSubConnOptions{
		StateListener: func(state balancer.SubConnState) { p.update(l, state) },
	})
	if err != nil {
		// The client is closing.
		p.links.Delete(endpoint)
		return
	}
	p.links.Set(endpoint, l)
	l.subConn.Connect()
}

func (p *pool) update(l *link, state balancer.SubConnState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if current, _ := p.links.Get(l.endpoint); current != l {
		return
	}
	// A stream that the retirement ends must find the new picker when it opens again.
	if m := l.member; m != nil {
		defer m.retire()
	}
	l.member = nil
	switch state.ConnectivityState {
	case connectivity.Idle:
		l.subConn.Connect()
	case connectivity.TransientFailure:
		l.err = state.ConnectionError
	case connectivity.Ready:
		l.member, l.err = newMember(l.subConn), nil
		go p.monitor(l, l.member)
	}
	p.publish()
}

// anyServes reports whether a member says within one tick that it serves.
func (p *pool) anyServes(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, tick)
	defer cancel()
	var serves atomic.Bool
	var probes sync.WaitGroup
	p.mu.Lock()
	for _, l := range p.links.All() {
		if m := l.member; m != nil {
			probes.Go(func() {
				if m.probe(ctx) == grpc_health_v1.HealthCheckResponse_SERVING {
					serves.Store(true)
					cancel()
				}
			})
		}
	}
	p.mu.Unlock()
	probes.Wait()
	return serves.Load()
}

// monitor replaces a link if its member falls silent, and then cancels the attempts that wait for it.
func (p *pool) monitor(l *link, m *member) {
	if !m.awaitSilence(p.anyServes) {
		return
	}
	p.mu.Lock()
	if current, _ := p.links.Get(l.endpoint); current == l {
		p.connect(l.endpoint)
		p.publish()
	}
	l.retire()
	p.mu.Unlock()
	m.markSilent()
	// This can wait for a full socket, so it runs without the lock.
	l.subConn.Shutdown()
}

// publish gives gRPC a picker for the current links. The caller holds mu.
func (p *pool) publish() {
	var members []*member
	var err error
	isConnecting := false
	for _, l := range p.links.All() {
		if l.member != nil {
			members = append(members, l.member)
		}
		isConnecting = isConnecting || l.err == nil
		err = cmp.Or(err, l.err)
	}
	state := balancer.State{ConnectivityState: connectivity.Ready, Picker: &picker{members, p.links.Len(), &p.turn}}
	switch {
	case len(members) > 0:
	case isConnecting:
		state = balancer.State{ConnectivityState: connectivity.Connecting, Picker: base.NewErrPicker(balancer.ErrNoSubConnAvailable)}
	default:
		err = cmp.Or(err, errors.New("synod: the client has no endpoints"))
		state = balancer.State{ConnectivityState: connectivity.TransientFailure, Picker: base.NewErrPicker(err)}
	}
	p.conn.UpdateState(state)
}

func (l *link) retire() {
	if l.member != nil {
		l.member.retire()
	}
}
