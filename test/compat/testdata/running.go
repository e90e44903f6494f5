// This program leaves a running set with one ended and one running job in the file that it is given.
package main

import (
	"errors"
	"log"
	"os"
	"syscall"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/running"
)

func main() {
	file, _, err := running.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	err = errors.Join(
		file.Begin("orders", protocol.Claim{StoreSeq: 6, MessageID: "ended", Attempt: 1}),
		file.Begin("orders", protocol.Claim{StoreSeq: 7, MessageID: "running", Attempt: 2, Ticket: protocol.Ticket{1, 2, 3}}),
	)
	if err != nil {
		log.Fatal(err)
	}
	file.End("ended")
	log.Fatal(syscall.Kill(os.Getpid(), syscall.SIGKILL))
}
