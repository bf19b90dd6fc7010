// Command example writes and reads a key, and fails over between replicas: example ENDPOINT...
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	kv "example/synod/kv/v1"
)

const attempts = 30

// cluster is a connection to the first replica, whose unary calls fail over to the others.
type cluster struct {
	*grpc.ClientConn
	replicas []*grpc.ClientConn
}

// Invoke tries the replicas in turn. All attempts have the same request id, so a write runs once.
func (c cluster) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	ctx = metadata.AppendToOutgoingContext(ctx, "synod-request-id", rand.Text())
	for attempt := 0; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := c.replicas[attempt%len(c.replicas)].Invoke(limited, method, request, reply, options...)
		cancel()
		isLost := status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
		if !isLost || attempt == attempts-1 || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: example ENDPOINT...")
	}
	var replicas []*grpc.ClientConn
	for _, endpoint := range os.Args[1:] {
		replica, err := grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			log.Fatal(err)
		}
		defer replica.Close()
		replicas = append(replicas, replica)
	}
	store := kv.NewKVServiceClient(cluster{replicas[0], replicas})

	ctx := context.Background()
	if _, err := store.Put(ctx, &kv.PutRequest{Key: "greeting", Value: "hello"}); err != nil {
		log.Fatal(err)
	}
	if _, err := store.Append(ctx, &kv.AppendRequest{Key: "greeting", Value: ", world"}); err != nil {
		log.Fatal(err)
	}
	reply, err := store.Get(ctx, &kv.GetRequest{Key: "greeting"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(reply.Value)
}
