// Delay puts distance between members on one machine. Its arguments are a round trip, such as 30ms, and pairs of loopback ports:
// connections to the first of a pair are passed on to the second.
package main

import (
	"log"
	"net"
	"os"
	"slices"
	"time"
)

// At most 256 MiB are on their way in each direction of a connection.
const readBytes, queuedReads = 64 << 10, 4096

var oneWay time.Duration

func main() {
	roundTrip, err := time.ParseDuration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	oneWay = roundTrip / 2
	failures := make(chan error)
	for ports := range slices.Chunk(os.Args[2:], 2) {
		go func() { failures <- serve("127.0.0.1:"+ports[0], "127.0.0.1:"+ports[1]) }()
	}
	log.Fatal(<-failures)
}

func serve(advertised, member string) error {
	listener, err := net.Listen("tcp", advertised)
	for err == nil {
		var caller net.Conn
		if caller, err = listener.Accept(); err == nil {
			go join(caller, member)
		}
	}
	return err
}

func join(caller net.Conn, member string) {
	callee, err := net.Dial("tcp", member)
	if err != nil {
		caller.Close()
		return
	}
	go copyLate(callee, caller)
	copyLate(caller, callee)
}

func copyLate(target, source net.Conn) {
	deliveries := make(chan func(), queuedReads)
	go func() {
		buffer := make([]byte, readBytes)
		for length, err := source.Read(buffer); err == nil; length, err = source.Read(buffer) {
			data, readAt := slices.Clone(buffer[:length]), time.Now()
			deliveries <- func() {
				time.Sleep(oneWay - time.Since(readAt))
				target.Write(data)
			}
		}
		close(deliveries)
	}()
	for deliver := range deliveries {
		deliver()
	}
	target.Close()
}
