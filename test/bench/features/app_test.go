package features

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling"
)

type mail struct {
	To   string `json:"to"`
	Text string `json:"text"`
}

func address(_ context.Context, m mail) (string, error) { return m.To, nil }

func failSome(_ context.Context, m mail) (string, error) {
	switch {
	case strings.HasSuffix(m.To, "@reject.invalid"):
		return "", workpulling.Reject(errors.New("no such customer"))
	case strings.HasSuffix(m.To, "@retry.invalid"):
		_, err := os.Stat("repaired")
		return m.To, err
	}
	return m.To, nil
}

var (
	send    = workpulling.NewTask("send", address)
	locate  = workpulling.NewTask("locate", address, workpulling.TaskOptions{Rate: "2/s"})
	average = workpulling.NewTask("average", failSome, workpulling.TaskOptions{InitialBackoff: 10 * time.Minute, MaxBackoff: 15 * time.Minute})
	publish = workpulling.NewTask[struct{}, int]("publish", nil)
	cleanUp = workpulling.NewTask("clean_up", func(context.Context, struct{}) (struct{}, error) { return struct{}{}, nil })
)

// TestMain makes this binary the Go program of a project, if it is started under that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "app" {
		os.Exit(m.Run())
	}
	ctx := context.Background()
	client := checked(workpulling.Connect(ctx, "shop"))
	if len(os.Args) == 1 {
		check(workpulling.Serve(ctx, workpulling.Tasks(send, locate, average, cleanUp, publish.WithFunc(func(ctx context.Context, _ struct{}) (sum int, _ error) {
			for result, err := range send.Results(ctx, client) {
				if err != nil {
					return 0, err
				}
				sum += len(result)
			}
			return sum, nil
		}))))
		return
	}
	app := goClient{client: client, db: checked(pgx.Connect(ctx, os.Getenv("DATABASE_URL")))}
	for line := range strings.Lines(string(checked(os.ReadFile(os.Args[1])))) {
		var m mail
		check(json.Unmarshal([]byte(line), &m))
		app.inputs = append(app.inputs, m)
	}
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		request := strings.Fields(requests.Text())
		fmt.Println(app.answer(ctx, request[0], request[1:]))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func checked[T any](value T, err error) T {
	check(err)
	return value
}

func number(text string) int { return checked(strconv.Atoi(text)) }

// matches counts the results that are the address of their input.
func matches(inputs []mail, results []string) (count int) {
	for i, result := range results {
		if result == inputs[i].To {
			count++
		}
	}
	return count
}

type goClient struct {
	client *workpulling.Client
	db     *pgx.Conn
	inputs []mail
}

func (c goClient) answer(ctx context.Context, request string, args []string) any {
	switch request {
	case "fan-out":
		batch := checked(send.Batch(ctx, c.client, c.inputs[:number(args[0])], workpulling.BatchOptions{Then: checked(publish.Job(struct{}{}))}))
		return checked(workpulling.Handle[int]{ID: batch.FinalStep.ID, Client: c.client}.Result(ctx))
	case "unique":
		ids := map[string]bool{}
		for i, m := range c.inputs[:number(args[0])] {
			ids[checked(send.Submit(ctx, c.client, m, workpulling.JobOptions{UniqueName: c.inputs[i/10].To, Delay: time.Hour})).ID] = true
		}
		return len(ids)
	case "transactions":
		return c.submitInTransactions(ctx, c.inputs[:number(args[0])])
	case "batch":
		task := map[string]workpulling.Task[mail, string]{"locate": locate, "average": average}[args[0]]
		return checked(task.Batch(ctx, c.client, c.inputs[:number(args[1])])).ID
	case "progress":
		return checked(c.client.LookupBatch(ctx, args[0])).Total
	case "count":
		n := checked(c.client.Counts(ctx, args[0]))
		return n.Scheduled + n.Blocked + n.Runnable + n.Running + n.DeadLetters
	case "list":
		filter := workpulling.JobFilter{Type: strings.Trim(args[0], "-"), State: workpulling.State(strings.Trim(args[1], "-"))}
		return len(checked(listJobs(ctx, c.client, filter)))
	case "dead-letters":
		return c.countDeadLetters(ctx)
	case "look-up":
		return checked(c.client.Lookup(ctx, args[0])).Attempts
	case "input":
		return len(checked(c.client.ReadJob(ctx, args[0])).Payload)
	case "retry":
		return checked(c.client.RetryJobs(ctx, workpulling.JobFilter{Type: args[0], State: "retrying"}, ""))
	}
	return ""
}

func (c goClient) submitInTransactions(ctx context.Context, inputs []mail) int {
	var jobs []workpulling.Handle[string]
	for _, m := range inputs {
		check(pgx.BeginFunc(ctx, c.db, func(tx pgx.Tx) error {
			job, err := send.Submit(ctx, workpulling.InTx(workpulling.Outbox{Flow: "shop", Client: c.client}, tx.Exec), m)
			jobs = append(jobs, job)
			_, insertErr := tx.Exec(ctx, "INSERT INTO orders VALUES ($1)", m.To)
			return errors.Join(err, insertErr)
		}))
	}
	var results []string
	for _, job := range jobs {
		results = append(results, checked(job.Result(ctx)))
	}
	return matches(inputs, results)
}

func (c goClient) countDeadLetters(ctx context.Context) (count int) {
	for after := int64(0); ; {
		page, next, err := c.client.ListDeadLetters(ctx, after, 1000)
		check(err)
		count += len(page)
		if after = next; after == 0 {
			return count
		}
	}
}

func listJobs(ctx context.Context, client *workpulling.Client, filter workpulling.JobFilter) (jobs []workpulling.JobStatus, _ error) {
	for filter.Limit = 1000; ; {
		page, next, err := client.ListJobs(ctx, filter)
		jobs = append(jobs, page...)
		if filter.After = next; err != nil || next == 0 {
			return jobs, err
		}
	}
}
