// Suite turns the lines of the driver in test/external/interop/suite into calls of the client.
//
//	suite ENDPOINTS CA_FILE USER PASSWORD
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	synod "synod.invalid/synod.git/clients/go"
)

const callLimit = 2 * time.Minute

var (
	client *clientv3.Client
	// output writes whole lines, from any goroutine.
	output = log.New(os.Stdout, "", 0)
	// resignations has a func(context.Context) error for the id of each campaign that was won.
	resignations sync.Map
)

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: suite ENDPOINTS CA_FILE USER PASSWORD")
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	client = must(synod.New(clientv3.Config{
		Endpoints: strings.Split(os.Args[1], ","),
		TLS:       &tls.Config{RootCAs: roots},
		Username:  os.Args[3],
		Password:  os.Args[4],
	}))
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		go respond(words[0], words[1], words[2:])
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func number(word string) int64 { return must(strconv.ParseInt(word, 10, 64)) }

func respond(id, verb string, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	words, err := execute(ctx, id, verb, args)
	switch {
	case err == nil:
		output.Println(append([]any{id, "ok"}, words...)...)
	case errors.Is(err, synod.ErrOutcomeUnknown):
		output.Printf("%s unknown %q", id, err)
	default:
		output.Printf("%s failed %q", id, err)
	}
}

func execute(ctx context.Context, id, verb string, args []string) ([]any, error) {
	switch verb {
	case "put":
		_, err := client.Put(ctx, args[0], args[1])
		return nil, err
	case "delete":
		response, err := client.Delete(ctx, args[0])
		if err != nil {
			return nil, err
		}
		return []any{response.Deleted}, nil
	case "list":
		return list(ctx, args[0])
	case "txn":
		return transact(ctx, args[0], number(args[1]), args[2:])
	case "watch":
		return nil, watch(id, args[0], number(args[1]))
	case "campaign":
		return nil, campaign(id, args[0], args[1], int(number(args[2])))
	case "resign":
		if resign, ok := resignations.LoadAndDelete(args[0]); ok {
			return nil, resign.(func(context.Context) error)(ctx)
		}
	}
	return nil, fmt.Errorf("cannot %s %v", verb, args)
}

func list(ctx context.Context, prefix string) ([]any, error) {
	response, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	words := []any{response.Header.Revision}
	for _, kv := range response.Kvs {
		words = append(words, string(kv.Key), string(kv.Value), kv.ModRevision)
	}
	return words, nil
}

func transact(ctx context.Context, key string, revision int64, pairs []string) ([]any, error) {
	var puts []clientv3.Op
	for ; len(pairs) > 0; pairs = pairs[2:] {
		puts = append(puts, clientv3.OpPut(pairs[0], pairs[1]))
	}
	response, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).Then(puts...).Commit()
	if err != nil {
		return nil, err
	}
	return []any{response.Succeeded}, nil
}

func watch(id, prefix string, revision int64) error {
	for response := range client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithRev(revision)) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			if event.Type == clientv3.EventTypeDelete {
				output.Println(id, "event delete", string(event.Kv.Key), event.Kv.ModRevision)
			} else {
				output.Println(id, "event put", string(event.Kv.Key), string(event.Kv.Value), event.Kv.ModRevision)
			}
		}
	}
	return errors.New("the watch has ended")
}

func campaign(id, name, value string, ttl int) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl))
	if err != nil {
		return err
	}
	election := concurrency.NewElection(session, name)
	if err := election.Campaign(context.Background(), value); err != nil {
		session.Orphan()
		return err
	}
	resignations.Store(id, func(ctx context.Context) error {
		err := election.Resign(ctx)
		// Session.Close would limit the revocation to the TTL.
		session.Orphan()
		if err == nil {
			_, err = client.Revoke(ctx, session.Lease())
		}
		return err
	})
	return nil
}
