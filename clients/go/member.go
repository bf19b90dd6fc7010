package synod

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/health/grpc_health_v1"
)

// gRPC's own pings are at least 10 s apart, so a member is probed with a call instead. A member with open calls gets a
// probe after at most two quiet ticks, and has probeTicks to send anything. It is therefore found silent within 3 s.
// Counting ticks instead of time keeps a pause of this process from being blamed on the member.
const (
	tick       = 500 * time.Millisecond
	probeTicks = 4
	// A member that has failed an attempt gets no others for this long, unless all members have.
	avoidPeriod = 5 * time.Second
)

// A member is one established connection to an endpoint.
type member struct {
	subConn balancer.SubConn
	health  grpc_health_v1.HealthClient
	// responsive ends when the member is found silent. inUse ends then too, or when the connection takes no new calls.
	responsive, inUse  context.Context
	markSilent, retire context.CancelFunc

	openCalls atomic.Int64
	// asked is set by each new call, and responded by each sign of life. Each tick clears both.
	asked, responded atomic.Bool
	failedAt         atomic.Pointer[time.Time]
}

func newMember(subConn balancer.SubConn) *member {
	// gRPC releases the producer at the next change of state.
	health, _ := subConn.GetOrBuildProducer(healthProducer{})
	m := &member{subConn: subConn, health: health.(grpc_health_v1.HealthClient)}
	m.responsive, m.markSilent = context.WithCancel(context.Background())
	m.inUse, m.retire = context.WithCancel(m.responsive)
	m.failedAt.Store(&time.Time{})
	return m
}

func (m *member) noteResponse() { m.responded.Store(true) }
func (m *member) avoid()        { m.failedAt.Store(new(time.Now())) }

// probe returns UNKNOWN after an error.
func (m *member) probe(ctx context.Context) grpc_health_v1.HealthCheckResponse_ServingStatus {
	response, _ := m.health.Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return response.GetStatus()
}

// awaitSilence returns true when the member has fallen silent, and false when it is no longer in use.
//
// A member that is cut off, or whose disk hangs, still responds, but its watches get no events. It counts as silent only
// while another one serves, because a watch that resumes can find its revision compacted.
func (m *member) awaitSilence(anyServes func(context.Context) bool) bool {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var isProbing atomic.Bool
	for quietTicks := 0; quietTicks <= probeTicks; {
		select {
		case <-ticker.C:
		case <-m.inUse.Done():
			return false
		}
		isAwaited := m.asked.Swap(false) || m.openCalls.Load() > 0 || quietTicks > 0
		if m.responded.Swap(false) || !isAwaited {
			quietTicks = 0
			continue
		}
		quietTicks++
		if !isProbing.Swap(true) {
			go func() {
				// An error is a sign of life too, for instance that of a proxy which does not know the method.
				if m.probe(m.inUse) != grpc_health_v1.HealthCheckResponse_NOT_SERVING || !anyServes(m.inUse) {
					m.noteResponse()
				}
				isProbing.Store(false)
			}()
		}
	}
	return true
}

// healthProducer builds a health client whose calls use one given connection.
type healthProducer struct{}

func (healthProducer) Build(conn any) (balancer.Producer, func()) {
	return grpc_health_v1.NewHealthClient(conn.(grpc.ClientConnInterface)), func() {}
}
