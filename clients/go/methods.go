package synod

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// oncePaths has a second path for each write that can have a key. Only a server that honours keys knows these paths, so
// an attempt on one of them is either recorded or not executed, no matter what answers at the address.
var oncePaths = map[string]string{
	pb.KV_Put_FullMethodName:            "/synod.once.v1.KV/Put",
	pb.KV_DeleteRange_FullMethodName:    "/synod.once.v1.KV/DeleteRange",
	pb.KV_Txn_FullMethodName:            "/synod.once.v1.KV/Txn",
	pb.KV_Compact_FullMethodName:        "/synod.once.v1.KV/Compact",
	pb.Lease_LeaseGrant_FullMethodName:  "/synod.once.v1.Lease/LeaseGrant",
	pb.Lease_LeaseRevoke_FullMethodName: "/synod.once.v1.Lease/LeaseRevoke",
}

// isRead reports whether a request is known to change nothing.
//
// Lock and Campaign are not repeated like reads, because etcd deletes the key of a failed call even if a later call
// holds the lock with it.
func isRead(request any) bool {
	switch r := request.(type) {
	case *pb.RangeRequest, *pb.LeaseTimeToLiveRequest, *pb.LeaseLeasesRequest, *pb.MemberListRequest,
		*pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest, *pb.AuthenticateRequest, *pb.AuthStatusRequest,
		*pb.AuthUserGetRequest, *pb.AuthUserListRequest, *pb.AuthRoleGetRequest, *pb.AuthRoleListRequest:
		return true
	case *pb.AlarmRequest:
		return r.GetAction() == pb.AlarmRequest_GET
	case *pb.TxnRequest:
		return !hasOp(r, func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil })
	}
	return false
}

// firstTimeout returns the time limit for the first attempt of a request. A read of many keys gets longer, because a
// second attempt would do all the work again.
func firstTimeout(request any) time.Duration {
	readsMany := false
	switch r := request.(type) {
	case *pb.HashRequest, *pb.HashKVRequest:
		readsMany = true
	case *pb.RangeRequest:
		readsMany = len(r.GetRangeEnd()) > 0
	case *pb.TxnRequest:
		readsMany = isRead(r) && hasOp(r, func(op *pb.RequestOp) bool { return len(op.GetRequestRange().GetRangeEnd()) > 0 })
	}
	if readsMany {
		return 10 * time.Second
	}
	return 2 * time.Second
}

// hasOp reports whether an operation of a transaction, or of one nested in it, matches.
func hasOp(txn *pb.TxnRequest, matches func(*pb.RequestOp) bool) bool {
	visit := func(op *pb.RequestOp) bool {
		if nested := op.GetRequestTxn(); nested != nil {
			return hasOp(nested, matches)
		}
		return matches(op)
	}
	return slices.ContainsFunc(txn.GetSuccess(), visit) || slices.ContainsFunc(txn.GetFailure(), visit)
}

// isResumed reports whether clientv3 opens a stream of this method again after UNAVAILABLE, and loses nothing.
func isResumed(method string) bool {
	return method == pb.Watch_Watch_FullMethodName || method == pb.Lease_LeaseKeepAlive_FullMethodName
}
