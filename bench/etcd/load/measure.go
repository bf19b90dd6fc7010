// The speed of a shared machine drifts within seconds, so two long runs in turn cannot be compared. Instead, all clusters run
// throughout, and get short slices of equal work in alternation.

package main

import (
	"errors"
	"math"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// etcd commits to its database file up to 100 ms after a write, so a shorter window would miss that work.
	quietWindow = 100 * time.Millisecond
	// An idle cluster uses less CPU time than this in a window.
	quietCpu     = quietWindow / 2
	windowsLimit = 50
)

type result struct {
	Operations int     `json:"operations"`
	Seconds    float64 `json:"seconds"`
	CpuSeconds float64 `json:"cpuSeconds"`
	P99Ms      float64 `json:"p99Ms"`
}

func alternate(clusters []*cluster) (results []result) {
	for _, c := range clusters {
		c.settle()
	}
	order := slices.Clone(clusters)
	for slice := range job.Slices {
		for _, c := range order {
			c.measure(slice)
		}
		// The order A B B A cancels a steady drift.
		slices.Reverse(order)
	}
	for _, c := range clusters {
		slices.Sort(c.latencies)
		p99 := c.latencies[int(math.Ceil(0.99*float64(len(c.latencies))))-1]
		results = append(results, result{len(c.latencies), c.elapsed.Seconds(), c.cpu.Seconds(), 1000 * p99.Seconds()})
	}
	return results
}

func (c *cluster) measure(slice int) {
	cpuBefore, began := c.cpuTime(), time.Now()
	c.runSlice(slice)
	c.elapsed += time.Since(began)
	if !job.IsPaced {
		// Work that a store defers is its own cost, and must not slow down the next store. It counts as if it had used all CPUs.
		c.elapsed += c.settle() / time.Duration(runtime.NumCPU())
	}
	c.cpu += c.cpuTime() - cpuBefore
}

// settle waits until the members are idle, and returns the CPU time that they used meanwhile.
func (c *cluster) settle() (total time.Duration) {
	for range windowsLimit {
		before := c.cpuTime()
		time.Sleep(quietWindow)
		used := c.cpuTime() - before
		if total += used; used < quietCpu {
			break
		}
	}
	return total
}

// cpuTime reads the CPU clocks of the members, because the 10 ms steps of /proc are too coarse for a slice.
func (c *cluster) cpuTime() (total time.Duration) {
	for _, pid := range c.Pids {
		var used unix.Timespec
		// This is the id that clock_getcpuclockid(3) returns on Linux.
		if unix.ClockGettime(int32(^pid<<3|2), &used) != nil {
			c.check(errors.New("a member has exited"))
		}
		total += time.Duration(used.Nano())
	}
	return total
}
