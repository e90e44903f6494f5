// This program is a worker with two tasks. Given an address, it submits one of them instead.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/workpulling/workpulling"
)

type mail struct {
	To string `json:"to"`
}

var send = workpulling.NewTask("send", func(_ context.Context, m mail) (string, error) {
	return "sent to " + m.To, nil
})

var square = workpulling.NewTask("square", func(_ context.Context, n int) (int, error) { return n * n, nil })

func main() {
	ctx := context.Background()
	if len(os.Args) == 1 {
		check(workpulling.Serve(ctx, workpulling.Tasks(send, square)))
		return
	}
	client, err := workpulling.Connect(ctx, "shop")
	check(err)
	defer client.Close()
	handle, err := send.Submit(ctx, client, mail{To: os.Args[1]})
	check(err)
	receipt, err := handle.Result(ctx)
	check(err)
	fmt.Println(receipt)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
