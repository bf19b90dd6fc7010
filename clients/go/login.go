package synod

import (
	"cmp"
	"context"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A token is the result of one login. Its text is empty before the first, and while authentication is off.
type token struct{ text string }

// A login exchanges a password for tokens.
type login struct {
	user, password string
	// cluster is the connection to all members, once the client exists. Calls such as Status have their own connection
	// to one member, which must not hold up the logins of other calls.
	cluster atomic.Pointer[grpc.ClientConn]
	token   atomic.Pointer[token]
	// turn is full while a call logs in. Checking a password is expensive, so the other calls wait for its token.
	turn chan struct{}
}

func newLogin(user, password string) *login {
	l := &login{user: user, password: password, turn: make(chan struct{}, 1)}
	l.token.Store(&token{})
	return l
}

func (l *login) current() *token { return l.token.Load() }

// attach adds the current token to a context, and returns it. The token is nil if l is, or if the method needs none.
func (l *login) attach(ctx context.Context, method string) (context.Context, *token) {
	if l == nil || method == pb.Auth_Authenticate_FullMethodName {
		return ctx, nil
	}
	token := l.current()
	if token.text != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token.text)
	}
	return ctx, token
}

// renew logs in, unless another call has replaced the stale token meanwhile.
func (l *login) renew(ctx context.Context, conn *grpc.ClientConn, stale *token) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	if l.current() != stale {
		return nil
	}
	auth := pb.NewAuthClient(cmp.Or(l.cluster.Load(), conn))
	response, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: l.user, Password: l.password}, grpc.WaitForReady(true))
	if err != nil && rpctypes.Error(err) != rpctypes.ErrAuthNotEnabled {
		return err
	}
	l.token.Store(&token{response.GetToken()})
	return nil
}
