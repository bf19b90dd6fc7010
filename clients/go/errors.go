package synod

import (
	"context"
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrOutcomeUnknown matches, with [errors.Is], the error of a change that may have been executed, or may still be. Such
// an error also matches its cause, for instance [context.DeadlineExceeded] or [rpctypes.ErrTimeout].
var ErrOutcomeUnknown = errors.New("synod: the outcome is unknown")

var errSilent = status.Error(codes.Unavailable, "synod: the member does not respond")

type unknownOutcome struct{ cause error }

// newUnknownOutcome gives the cause the form in which clientv3 would have returned it.
func newUnknownOutcome(ctx context.Context, cause error) error {
	switch code := status.Code(cause); {
	case code == codes.DeadlineExceeded:
		// The server can notice the deadline before the context does.
		cause = context.DeadlineExceeded
	case code == codes.Canceled && ctx.Err() != nil:
		cause = ctx.Err()
	}
	return &unknownOutcome{rpctypes.Error(cause)}
}

func (e *unknownOutcome) Error() string   { return ErrOutcomeUnknown.Error() + ": " + e.cause.Error() }
func (e *unknownOutcome) Unwrap() []error { return []error{ErrOutcomeUnknown, e.cause} }

// GRPCStatus hides the status of the cause. Otherwise clientv3 would replace this error by its cause, and code that
// retries after UNAVAILABLE would run the write again.
func (e *unknownOutcome) GRPCStatus() *status.Status { return status.New(codes.Unknown, e.Error()) }

// reasonOf returns the reason that Synod has given for an error. It is empty for errors of etcd, proxies and gRPC.
func reasonOf(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == "synod" {
			return info.GetReason()
		}
	}
	return ""
}

// isTokenRefusal reports whether an error is one that a new login can cure.
func isTokenRefusal(err error) bool {
	switch rpctypes.Error(err) {
	case rpctypes.ErrInvalidAuthToken, rpctypes.ErrUserEmpty, rpctypes.ErrAuthOldRevision:
		return true
	}
	return false
}

// provesRefusal reports whether an error shows that the attempt which it ended was not executed.
func provesRefusal(err error) bool {
	reason := reasonOf(err)
	switch reason {
	case "NOT_PROPOSED", "NOT_AVAILABLE", "RIGHTS_CHANGED", "QUEUE_FULL", "DISK_FULL", "QUOTA_EXCEEDED":
		return true
	case "OUTCOME_UNKNOWN", "RESPONSE_LOST", "REPLIES_FULL", "SESSION_EXPIRED", "SESSION_NEVER_ISSUED", "ALREADY_ACKNOWLEDGED":
		return false
	}
	switch rpctypes.Error(err) {
	case rpctypes.ErrNoLeader, rpctypes.ErrInvalidAuthToken, rpctypes.ErrTooManyRequests:
		return true
	}
	switch status.Code(err) {
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.PermissionDenied, codes.FailedPrecondition,
		codes.OutOfRange, codes.Unimplemented, codes.Unauthenticated:
		return true
	case codes.ResourceExhausted:
		// Both etcd's quota and a stream that a proxy resets can yield this code after the write was executed.
		return reason != "" || strings.Contains(status.Convert(err).Message(), "larger than max")
	}
	return false
}
