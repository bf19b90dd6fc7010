package synod_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// TestMain fails if a closed client has left a goroutine behind.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestLostResponseAndEndedTokenOverTLS(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(t, err)
	certificate, err := x509.ParseCertificate(der)
	check(t, err)
	c := onLoopback(t, grpc.Creds(credentials.NewServerTLSFromCert(&tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private})))
	c.config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	c.config.TLS.RootCAs.AddCert(certificate)
	c.usePassword()

	check(t, put(limited(t), c.connect(disconnect, fail(rpctypes.ErrGRPCInvalidAuthToken))))
	seen := c.seen()
	equal(t, "the first attempts", describe(seen)[:3], "KKK")
	equal(t, "the token is new", seen[2].token != seen[0].token, true)
}

func TestWatchLeavesHungMember(t *testing.T) {
	c := onLoopback(t)
	watch := c.connect().Watch(limited(t), "key", clientv3.WithRev(1))
	nextRevision(t, watch)
	c.seen()[0].server.freeze()
	equal(t, "the next event", nextRevision(t, watch), 2)
}

func TestAutoSync(t *testing.T) {
	c := onLoopback(t)
	added := "http://" + c.servers[1].address
	members := reply(&pb.MemberListResponse{Members: []*pb.Member{{Name: "added", ClientURLs: []string{added}}}})
	c.config.Endpoints, c.config.AutoSyncInterval = c.config.Endpoints[:1], 20*time.Millisecond
	client := c.connect(slices.Repeat([]step{members}, 10_000)...)
	for ctx := limited(t); !c.wasUsed(c.servers[1]); time.Sleep(time.Millisecond) {
		check(t, ctx.Err())
	}
	equal(t, "the endpoint", client.Endpoints()[0], added)
}

func TestStatusAsksTheGivenMember(t *testing.T) {
	c := onLoopback(t)
	c.usePassword()
	client := c.connect()
	for _, s := range c.servers {
		c.play()
		_, err := client.Status(limited(t), s.address)
		check(t, err)
		equal(t, "the server", c.seen()[0].server, s)
		equal(t, "has a token", c.seen()[0].token != "", true)
	}
}

func TestWatchBeginsAfterTokenHasEnded(t *testing.T) {
	c := onLoopback(t)
	c.usePassword()
	client, ctx := c.connect(), limited(t)
	first := client.Watch(ctx, "key", clientv3.WithRev(1))
	equal(t, "the first event", nextRevision(t, first), 1)
	c.mu.Lock()
	c.endedToken = c.requests[0].token
	c.mu.Unlock()
	equal(t, "the new watch", nextRevision(t, client.Watch(ctx, "key", clientv3.WithRev(7))), 7)
	equal(t, "the resumed watch", nextRevision(t, first), 2)
}

func TestWatchLeavesRemovedEndpoint(t *testing.T) {
	c := onLoopback(t)
	c.config.Endpoints = c.config.Endpoints[:1]
	client := c.connect()
	watch := client.Watch(limited(t), "key", clientv3.WithRev(1))
	nextRevision(t, watch)
	client.SetEndpoints(c.servers[1].address, c.servers[1].address)
	equal(t, "the next event", nextRevision(t, watch), 2)
	equal(t, "the server", c.seen()[1].server, c.servers[1])
}

func nextRevision(t *testing.T, watch clientv3.WatchChan) int64 {
	t.Helper()
	response := <-watch
	if len(response.Events) != 1 {
		t.Fatalf("the watch has ended: %v", response.Err())
	}
	return response.Events[0].Kv.ModRevision
}
