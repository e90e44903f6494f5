package console

import (
	"context"

	"github.com/workpulling/workpulling/client"
)

// rowKey identifies a listed job. A sequence alone does not, because a queue in memory numbers its jobs
// from 1 after each restart.
type rowKey struct {
	sequence int64
	id       string
}

// listing is a page of a list, with the start of each row's arguments.
type listing[T any] struct {
	client.Page[T]
	// arguments has every row that the producer was asked about, also those without a text.
	arguments map[rowKey]string
}

// ArgumentsOf returns the start of a row's arguments, or "".
func (l listing[T]) ArgumentsOf(sequence int64, id string) string {
	return l.arguments[rowKey{sequence, id}]
}

// argumentsReader is client.Flow.Arguments.
type argumentsReader func(ctx context.Context, sequences []int64) (map[int64]string, error)

// argumentsReaderOf returns nil for a reader who may not see payloads.
func (s *Server) argumentsReaderOf(page flowPage) argumentsReader {
	if page.Denied.Manage != "" {
		return nil
	}
	return s.client.Flow(page.Flow).Arguments
}

// followedBy returns the listing of the list's next answer. It asks only about the new rows, because the
// producer logs each read. If that fails, they go without arguments until the next refresh.
func (l listing[T]) followedBy(ctx context.Context, page client.Page[T], keyOf func(T) rowKey, read argumentsReader) listing[T] {
	next := listing[T]{Page: page, arguments: map[rowKey]string{}}
	if read == nil {
		return next
	}
	var added []rowKey
	var sequences []int64
	for _, item := range page.Items {
		key := keyOf(item)
		if text, asked := l.arguments[key]; asked {
			next.arguments[key] = text
		} else if key.sequence != 0 {
			added = append(added, key)
			sequences = append(sequences, key.sequence)
		}
	}
	if len(added) == 0 {
		return next
	}
	ctx, cancel := context.WithTimeout(ctx, lookup.timeout())
	defer cancel()
	if texts, err := read(ctx, sequences); err == nil {
		for _, key := range added {
			next.arguments[key] = texts[key.sequence]
		}
	}
	return next
}

func jobKey(job client.Job) rowKey { return rowKey{job.Sequence, job.ID} }

func letterKey(letter client.DeadLetter) rowKey { return rowKey{letter.Sequence, letter.ID} }
