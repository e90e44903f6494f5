package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
)

// exitReject makes the job a dead letter. Any other failure is retried.
const exitReject = 65

// runOnce handles one job as the command of a pool with spec.handler.command.
func (w *worker) runOnce(ctx context.Context) error {
	if w.steps > 0 {
		return errors.New("--steps cannot be combined with --once")
	}
	document, err := io.ReadAll(os.Stdin)
	if err != nil {
		return fmt.Errorf("reading the document: %w", err)
	}
	number, _ := strconv.Atoi(os.Getenv("WORKPULLING_ATTEMPT"))
	_, err = w.execute(ctx, Execution{
		ID: rand.Text(), MessageID: os.Getenv("WORKPULLING_MESSAGE_ID"), Worker: w.name, Attempt: number,
		EventID: os.Getenv("WORKPULLING_CE_ID"), Source: os.Getenv("WORKPULLING_CE_SOURCE"),
	}, document, attempt{})
	if errors.Is(err, errNotText) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitReject)
	}
	return err
}
