// Command client calls a Synod cluster with the standard gRPC channel and a retry policy, as a program without Synod's client
// library does:
//
//	client DESCRIPTORS ENDPOINTS pick_first|round_robin calls|appends KEY PAUSE_MS
//
// With the variables SYNOD_CA, SYNOD_CERT and SYNOD_KEY it uses TLS. It ends at the first failed call, prints the error, and exits with code 1.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const serviceConfig = `{
  "loadBalancingConfig": [{"%s": {}}],
  "methodConfig": [{
    "name": [{}],
    "retryPolicy": {
      "maxAttempts": 5, "initialBackoff": "0.2s", "maxBackoff": "2s", "backoffMultiplier": 2,
      "retryableStatusCodes": ["UNAVAILABLE"]
    }
  }]
}`

type store struct {
	conn    *grpc.ClientConn
	methods protoreflect.MethodDescriptors
}

// call sends a request in JSON and returns a field of the response.
func (s store) call(method protoreflect.Name, field protoreflect.Name, request string, values ...any) (protoreflect.Value, error) {
	descriptor := s.methods.ByName(method)
	input, output := dynamicpb.NewMessage(descriptor.Input()), dynamicpb.NewMessage(descriptor.Output())
	must(protojson.Unmarshal(fmt.Appendf(nil, request, values...), input))
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var header metadata.MD
	path := "/synod.kv.v1.KVService/" + string(method)
	err := s.conn.Invoke(ctx, path, input, output, grpc.Header(&header))
	if err != nil && (header.Len() > 0 || strings.Contains(err.Error(), "outcome unknown")) {
		// A retry policy repeats no call whose reply has begun. A replica can be killed between the reply and its status.
		// Nor does it repeat a put whose outcome is unknown; that is safe here, because each key has one value.
		err = s.conn.Invoke(ctx, path, input, output)
	}
	if err != nil {
		return protoreflect.Value{}, fmt.Errorf("%s: %w", method, err)
	}
	if field == "" {
		return protoreflect.Value{}, nil
	}
	return output.Get(descriptor.Output().Fields().ByName(field)), nil
}

// calls puts and gets 100 keys.
func (s store) calls(key string, pause time.Duration) error {
	for i := range 100 {
		if _, err := s.call("Put", "", `{"key": "%s-%d", "value": "%d"}`, key, i, i); err != nil {
			return fmt.Errorf("key %d: %w", i, err)
		}
		if err := s.expect(fmt.Sprintf("%s-%d", key, i), strconv.Itoa(i)); err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}

// appends sends each of 50 appends twice, as a client does that lost the first answer. Each must run once.
func (s store) appends(key string) error {
	client, err := s.call("OpenSession", "client_id", `{}`)
	if err != nil {
		return err
	}
	expected := ""
	for i := 1; i <= 50; i++ {
		session := fmt.Sprintf(`{"clientId": "%d", "sequence": "%d", "acknowledgedThrough": "%d"}`, client.Uint(), i, i-1)
		for range 2 {
			if _, err := s.call("Append", "", `{"key": "%s", "value": "%d,", "session": %s}`, key, i, session); err != nil {
				return err
			}
		}
		expected += strconv.Itoa(i) + ","
	}
	return s.expect(key, expected)
}

func (s store) expect(key, expected string) error {
	value, err := s.call("Get", "value", `{"key": "%s"}`, key)
	if err == nil && value.String() != expected {
		err = fmt.Errorf("Get %s: %q instead of %q", key, value.String(), expected)
	}
	return err
}

func main() {
	descriptors, endpoints, policy, scenario, key := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	pauseMs, err := strconv.Atoi(os.Args[6])
	must(err)
	s := connect(descriptors, strings.Split(endpoints, ","), policy)
	if scenario == "appends" {
		err = s.appends(key)
	} else {
		err = s.calls(key, time.Duration(pauseMs)*time.Millisecond)
	}
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func connect(descriptors string, endpoints []string, policy string) store {
	bytes, err := os.ReadFile(descriptors)
	must(err)
	var set descriptorpb.FileDescriptorSet
	must(proto.Unmarshal(bytes, &set))
	files, err := protodesc.NewFiles(&set)
	must(err)
	service, err := files.FindDescriptorByName("synod.kv.v1.KVService")
	must(err)
	list := manual.NewBuilderWithScheme("list")
	state := resolver.State{}
	for _, endpoint := range endpoints {
		host, _, err := net.SplitHostPort(endpoint)
		must(err)
		state.Addresses = append(state.Addresses, resolver.Address{Addr: endpoint, ServerName: host})
	}
	list.InitialState(state)
	conn, err := grpc.NewClient("list:///replicas",
		grpc.WithResolvers(list),
		grpc.WithTransportCredentials(transport()),
		grpc.WithDefaultServiceConfig(fmt.Sprintf(serviceConfig, policy)))
	must(err)
	return store{conn, service.(protoreflect.ServiceDescriptor).Methods()}
}

// transport uses TLS if SYNOD_CA is set, like the commands of Synod.
func transport() credentials.TransportCredentials {
	ca := os.Getenv("SYNOD_CA")
	if ca == "" {
		return insecure.NewCredentials()
	}
	pem, err := os.ReadFile(ca)
	must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	certificate, err := tls.LoadX509KeyPair(os.Getenv("SYNOD_CERT"), os.Getenv("SYNOD_KEY"))
	must(err)
	return credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}})
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
