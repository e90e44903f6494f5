// This program confirms every job of the producer whose address and shared secret it is given.
package main

import (
	"context"
	"log"
	"os"

	"github.com/workpulling/workpulling"
)

func main() {
	confirm := func(context.Context, workpulling.Delivery) error { return nil }
	log.Fatal(workpulling.RunWorker(context.Background(), confirm, workpulling.WorkerOptions{
		Flows: []workpulling.Flow{{Address: os.Args[1]}}, Identity: workpulling.SharedSecret(os.Args[2], ""),
	}))
}
