// This file gives tasks.go the step outbox, in the releases that have one.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling"
)

func init() {
	insertIntoOutbox = func(ctx context.Context, submit func(workpulling.Submitter) string) {
		conn, err := pgx.Connect(ctx, os.Getenv("DATABASE_URL"))
		must(err)
		defer conn.Close(ctx)
		fmt.Println(submit(workpulling.InTx(workpulling.Outbox{Flow: flow, Table: flow + "_outbox"}, conn.Exec)))
	}
}
