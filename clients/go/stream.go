package synod

import (
	"context"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var errStaleToken = status.Error(codes.Unavailable, "synod: the token of the stream has ended")

// A stream ends with UNAVAILABLE when its member falls silent or its token ends. clientv3 then resumes its watches or
// keep-alives on a new stream.
type stream struct {
	grpc.ClientStream
	route *route
	// canLogIn is set if a stream that replaces this one would have a new token.
	canLogIn bool
}

func (c *clerk) interceptStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, streamer grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	// A stream keeps its token for life, so it begins with a new one.
	if c.login != nil {
		if err := c.login.renew(ctx, conn, c.login.current()); err != nil {
			return nil, err
		}
	}
	ctx, token := c.login.attach(ctx, method)
	route := &route{onSilence: leaveUnlessAlone}
	ctx, route.cancel = context.WithCancel(route.attach(ctx))
	if isResumed(method) {
		route.onSilence = leaveEarly
	}
	inner, err := streamer(ctx, desc, conn, method, options...)
	if err != nil {
		route.cancel()
		return nil, route.explain(err)
	}
	return &stream{ClientStream: inner, route: route, canLogIn: token != nil && isResumed(method)}, nil
}

func (s *stream) RecvMsg(message any) error {
	err := s.ClientStream.RecvMsg(message)
	if s.canLogIn && (isTokenRefusal(err) || err == nil && refusesWatchToken(message)) {
		err = errStaleToken
	}
	if err != nil {
		s.route.cancel()
		return s.route.explain(err)
	}
	s.route.member.noteResponse()
	return nil
}

// refusesWatchToken reports whether a message cancels a watch because the token of its stream has ended.
func refusesWatchToken(message any) bool {
	response, ok := message.(*pb.WatchResponse)
	if !ok || !response.GetCanceled() {
		return false
	}
	// The reason is the text of a gRPC error, which ends with its description.
	_, description, _ := strings.Cut(response.GetCancelReason(), "etcdserver: ")
	return isTokenRefusal(rpctypes.Error(status.Error(codes.Unknown, "etcdserver: "+description)))
}
