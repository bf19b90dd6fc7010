package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A run holds the clients of one workload and the outcomes of its requests.
type run struct {
	clients []*clientv3.Client
	began   time.Time
	// items replaces the number of responses in the result, unless it is 0.
	items int
	// keepsEarlyEvents includes what was recorded before the measurement began.
	keepsEarlyEvents bool

	lock       sync.Mutex
	latencies  []time.Duration
	failed     int
	firstError error
}

// A result has the fields that bench/load/etcd-client.ts reads. Latencies are those of the successful requests.
type result struct {
	Answered   int     `json:"answered"`
	Failed     int     `json:"failed"`
	Seconds    float64 `json:"seconds"`
	MeanMs     float64 `json:"meanMs"`
	P99Ms      float64 `json:"p99Ms"`
	WorstMs    float64 `json:"worstMs"`
	FirstError string  `json:"firstError,omitempty"`
}

// measure runs one worker for each request in flight, and prints the result when all have returned.
func (r *run) measure(work func(worker int, client *clientv3.Client)) {
	r.measureAlone(func() { r.parallel(*inFlight, work) })
}

func (r *run) parallel(count int, work func(worker int, client *clientv3.Client)) {
	var workers sync.WaitGroup
	for worker := range count {
		workers.Go(func() { work(worker, r.clients[worker%len(r.clients)]) })
	}
	workers.Wait()
}

// measureAlone runs work, and prints the result.
func (r *run) measureAlone(work func()) {
	fmt.Println("ready")
	fmt.Scanln()
	r.lock.Lock()
	if !r.keepsEarlyEvents {
		r.latencies = nil
	}
	r.lock.Unlock()
	r.began = time.Now()
	work()
	if err := json.NewEncoder(os.Stdout).Encode(r.summarize(time.Since(r.began))); err != nil {
		fail("%v", err)
	}
	fmt.Scanln()
}

// awaitEvents waits until so many events are recorded. It records an error if that takes longer than a minute.
func (r *run) awaitEvents(expected int) {
	count := 0
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		r.lock.Lock()
		count = len(r.latencies)
		r.lock.Unlock()
		if count >= expected {
			return
		}
	}
	r.record(0, fmt.Errorf("received %d of %d events", count, expected))
}

// must sends a request that is not measured, and exits if it fails.
func must(send func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), *timeout)
	defer cancel()
	if err := send(ctx); err != nil {
		fail("%v", err)
	}
}

func (r *run) hasTimeLeft() bool { return time.Since(r.began) < *duration }

// request records the latency or the error of one request, and reports whether it succeeded.
func (r *run) request(send func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), *timeout)
	defer cancel()
	began := time.Now()
	err := send(ctx)
	r.record(time.Since(began), err)
	if err != nil {
		// The pause keeps a worker from flooding a cluster that rejects requests.
		time.Sleep(20 * time.Millisecond)
	}
	return err == nil
}

func (r *run) record(latency time.Duration, err error) {
	r.lock.Lock()
	defer r.lock.Unlock()
	if err == nil {
		r.latencies = append(r.latencies, latency)
		return
	}
	r.failed++
	if r.firstError == nil {
		r.firstError = err
	}
}

func (r *run) summarize(elapsed time.Duration) result {
	r.lock.Lock()
	defer r.lock.Unlock()
	count := len(r.latencies)
	summary := result{Answered: cmp.Or(r.items, count), Failed: r.failed, Seconds: elapsed.Seconds()}
	if r.firstError != nil {
		summary.FirstError = r.firstError.Error()
	}
	if count == 0 {
		return summary
	}
	slices.Sort(r.latencies)
	var total time.Duration
	for _, latency := range r.latencies {
		total += latency
	}
	summary.MeanMs = milliseconds(total) / float64(count)
	summary.P99Ms = milliseconds(r.latencies[int(math.Ceil(0.99*float64(count)))-1])
	summary.WorstMs = milliseconds(r.latencies[count-1])
	return summary
}

func milliseconds(latency time.Duration) float64 { return latency.Seconds() * 1000 }
