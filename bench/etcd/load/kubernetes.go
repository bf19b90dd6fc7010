package main

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

//go:embed pod.json
var pod []byte

// An API server is still busy with its own start when it reports that it is ready.
const warmUpSlices = 4

// kubernetes calls the API server in front of a store. A slice creates Pods in an empty namespace, updates each, lists them, and
// waits until a watch of all Pods has seen every change.
func kubernetes(c *cluster) func(int) {
	api := apiClient{c, &http.Client{Transport: &http.Transport{TLSClientConfig: c.tlsConfig(), ForceAttemptHTTP2: true}}}
	api.awaitReady()
	events := api.watch("/api/v1/pods")
	for slice := range warmUpSlices + job.Slices {
		api.request("POST", "/api/v1/namespaces", fmt.Appendf(nil, `{"metadata":{"name":"team-%d"}}`, slice))
	}
	run := func(slice int) {
		pods := fmt.Sprintf("/api/v1/namespaces/team-%d/pods", slice)
		c.each(job.Count, func(n int, _ *clientv3.Client) {
			name := fmt.Sprintf("shop-7d9c6b5f48-%05d", n)
			created := api.request("POST", pods, bytes.Replace(pod, []byte("POD-NAME"), []byte(name), 1))
			api.request("PUT", pods+"/"+name, bytes.Replace(created, []byte(`"canary"`), []byte(`"stable"`), 1))
		})
		var list struct{ Items []struct{} }
		c.check(json.Unmarshal(api.request("GET", pods, nil), &list))
		c.expect("Pods", len(list.Items), job.Count)
		c.awaitEvents(events, 2*(slice+1)*job.Count)
	}
	for slice := range warmUpSlices {
		run(slice)
	}
	c.latencies = nil
	return func(slice int) { run(warmUpSlices + slice) }
}

type apiClient struct {
	store *cluster
	http  *http.Client
}

// open returns the body of a successful response.
func (api apiClient) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, api.store.ApiServer+path, bytes.NewReader(body))
	check(err)
	request.Header.Set("Content-Type", "application/json")
	response, err := api.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < 300 {
		return response.Body, nil
	}
	defer response.Body.Close()
	reason, _ := io.ReadAll(response.Body)
	return nil, fmt.Errorf("%s %s: %s: %.300s", method, path, response.Status, reason)
}

func (api apiClient) send(method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	response, err := api.open(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer response.Close()
	return io.ReadAll(response)
}

// request sends a request, and records it as an operation.
func (api apiClient) request(method, path string, body []byte) []byte {
	defer api.store.record(time.Now())
	response, err := api.send(method, path, body)
	api.store.check(err)
	return response
}

func (api apiClient) awaitReady() {
	var err error
	for end := time.Now().Add(2 * timeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if _, err = api.send("GET", "/readyz", nil); err == nil {
			return
		}
	}
	api.store.check(err)
}

// watch returns a counter of the events. The API server ends a watch that falls behind, so it resumes as a controller does.
func (api apiClient) watch(path string) *atomic.Int64 {
	var events atomic.Int64
	var last struct {
		Type   string
		Object struct {
			Metadata struct{ ResourceVersion string }
		}
	}
	list, err := api.send("GET", path, nil)
	api.store.check(err)
	api.store.check(json.Unmarshal(list, &last.Object))
	go func() {
		for {
			response, err := api.open(context.Background(), "GET", path+"?watch=true&resourceVersion="+last.Object.Metadata.ResourceVersion, nil)
			api.store.check(err)
			for stream := json.NewDecoder(response); stream.Decode(&last) == nil; events.Add(1) {
				if last.Type == "ERROR" {
					api.store.check(fmt.Errorf("the watch failed after %d events", events.Load()))
				}
			}
			response.Close()
		}
	}()
	return &events
}
