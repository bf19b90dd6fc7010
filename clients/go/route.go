package synod

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A silencePolicy says whether an attempt is cancelled when its member falls silent.
type silencePolicy int

const (
	wait silencePolicy = iota
	leave
	// leaveUnlessAlone is for what cannot be repeated. With only one endpoint, waiting is its best chance.
	leaveUnlessAlone
	// leaveEarly also leaves a connection that is being drained, because nothing probes that any more.
	leaveEarly
)

// A route travels in the context of an attempt or a stream, and links it to the picker.
type route struct {
	// cancel ends the context of the attempt. isAbandoned is set if silence was the reason.
	cancel      context.CancelFunc
	isAbandoned atomic.Bool
	onSilence   silencePolicy
	// The picker sets member before anything is sent, so an attempt without one was not executed.
	member *member
	// members is the number of members among which the picker chose.
	members int
}

type routeKey struct{}

func (r *route) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, routeKey{}, r)
}

func (r *route) abandon() {
	r.isAbandoned.Store(true)
	r.cancel()
}

// explain returns errSilent for the error of an attempt that was cancelled by silence, and any other error unchanged.
func (r *route) explain(err error) error {
	if status.Code(err) == codes.Canceled && r.isAbandoned.Load() {
		return errSilent
	}
	return err
}

// A picker gives attempts to the connected members in turn.
type picker struct {
	members   []*member
	endpoints int
	turn      *atomic.Uint64
}

func (p *picker) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	m := p.choose()
	stop := func() bool { return false }
	if r, ok := info.Ctx.Value(routeKey{}).(*route); ok {
		r.member, r.members = m, len(p.members)
		switch {
		case r.onSilence == leaveEarly:
			stop = context.AfterFunc(m.inUse, r.abandon)
		case r.onSilence == leave, r.onSilence == leaveUnlessAlone && p.endpoints > 1:
			stop = context.AfterFunc(m.responsive, r.abandon)
		}
	}
	m.asked.Store(true)
	m.openCalls.Add(1)
	done := func(info balancer.DoneInfo) {
		stop()
		m.openCalls.Add(-1)
		if info.BytesReceived {
			m.noteResponse()
		}
	}
	return balancer.PickResult{SubConn: m.subConn, Done: done}, nil
}

// choose returns the next member that has not failed lately, or else the one whose failure is oldest.
func (p *picker) choose() *member {
	turn := p.turn.Add(1)
	var oldest *member
	for offset := range uint64(len(p.members)) {
		m := p.members[(turn+offset)%uint64(len(p.members))]
		failedAt := m.failedAt.Load()
		if failedAt.IsZero() || time.Since(*failedAt) > avoidPeriod {
			return m
		}
		if oldest == nil || failedAt.Before(*oldest.failedAt.Load()) {
			oldest = m
		}
	}
	return oldest
}
