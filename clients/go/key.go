package synod

import (
	"context"
	"crypto/rand"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	idHeader      = "synod-request-id"
	startHeader   = "synod-request-start"
	sessionHeader = "synod-session"
)

// A RequestKey identifies one write. Synod executes at most one of all attempts with equal keys, however late they arrive.
type RequestKey struct {
	// ID is unique to the write, and has 1 to 128 printable ASCII characters.
	ID string
	// Start is the time before the first attempt. Only whole milliseconds count.
	Start time.Time
}

// NewRequestKey returns a random key for a write that begins now.
func NewRequestKey() RequestKey {
	return RequestKey{ID: rand.Text(), Start: time.Now()}
}

type ownKey struct{}

// WithRequestKey returns a context for one write that has the given key instead of a new one. A program that stores the
// key first can repeat the write after [ErrOutcomeUnknown] or a crash, and gets the result of the first execution.
//
// The key applies to Put, Delete, Txn, Compact, Grant and Revoke. Such a write fails on a server that does not honour
// keys, such as etcd.
func WithRequestKey(ctx context.Context, key RequestKey) context.Context {
	return context.WithValue(ctx, ownKey{}, key)
}

func (k RequestKey) validate() error {
	unprintable := func(r rune) bool { return r < ' ' || r > '~' }
	if k.ID == "" || len(k.ID) > 128 || strings.ContainsFunc(k.ID, unprintable) || k.Start.UnixMilli() <= 0 {
		return status.Error(codes.InvalidArgument,
			"synod: a request key needs a start time and an ID of 1 to 128 printable ASCII characters; use NewRequestKey")
	}
	return nil
}

func (k RequestKey) attach(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, idHeader, k.ID, startHeader, strconv.FormatInt(k.Start.UnixMilli(), 10))
}

// hasOwnMetadata reports whether the caller identifies the write by metadata, which a key would contradict.
func hasOwnMetadata(ctx context.Context) bool {
	return hasMetadata(ctx, idHeader) || hasMetadata(ctx, sessionHeader)
}

func hasMetadata(ctx context.Context, name string) bool {
	return len(metadata.ValueFromOutgoingContext(ctx, name)) > 0
}
