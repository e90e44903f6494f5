package handler

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// maxAnswerHead is about the largest head of an answer.
	maxAnswerHead = 1 << 20
	// atOnceBytes is the size up to which a request is written before its answer is read: the kernel takes it, whatever the app does.
	// The writing of a larger one must not keep an app from answering before it has read all.
	atOnceBytes = 16 << 10
)

// errUnwritten says that not one byte of a request was written: it may be sent on another connection.
var errUnwritten = errors.New("the connection was closed before the request")

// connection is one of HTTP/1.1 to the app. The goroutine that has a request writes it and reads the answer: a transport of net/http hands
// both to goroutines of its own, which cost more than all else of a small request.
type connection struct {
	net.Conn
	raw    syscall.RawConn
	limit  *io.LimitedReader // bounds the head of an answer
	reader *bufio.Reader
	buffer []byte      // of a request
	forget func() bool // unties it from the lifetime

	to    *address
	stale bool // belongs to connections

	// jobURL and token form the job URL of the current request.
	jobURL string
	token  token
	// mayHaveStopped is set before that URL answers 410, and by an answer that may be cut off.
	mayHaveStopped atomic.Bool

	handler *HTTP        // of the current request
	log     *history.Log // likewise; may be nil

	received int  // bytes
	used     bool // it has been idle
	// success is the last answer that confirmed a job without a result under the limit successLimit,
	// and successResult is what it means.
	success       []byte
	successLimit  int
	successResult endpoint.Result
}

// connect opens a connection, which ends with lifetime at the latest.
func connect(lifetime context.Context, dialer *net.Dialer, to *address) (*connection, error) {
	conn, err := dialer.DialContext(lifetime, "tcp", to.dial)
	if err != nil {
		return nil, fmt.Errorf("connecting to the app: %w", err)
	}
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("connecting to the app: %w", err)
	}
	c := &connection{Conn: conn, raw: raw, to: to}
	c.limit = &io.LimitedReader{R: c}
	c.reader = bufio.NewReader(c.limit)
	c.forget = context.AfterFunc(lifetime, func() { conn.Close() })
	return c, nil
}

// Close implements net.Conn.
func (c *connection) Close() error {
	c.forget()
	return c.Conn.Close()
}

// writeHead writes the start of a request, or all of it if whole is set. It returns errUnwritten if
// the app has closed the connection or written to it since the last answer.
func (c *connection) writeHead(head []byte, whole bool) error {
	if !c.used {
		return c.write(head)
	}
	checked, err := false, errUnwritten
	// Waiting for the answer in the call that found the socket empty saves a read that would fail.
	// An error of the wait is also that of the next read.
	_ = c.raw.Read(func(fd uintptr) (done bool) {
		if checked || !posix.SocketIdle(fd) {
			return true
		}
		checked, err = true, c.write(head)
		return err != nil || !whole
	})
	return err
}

func (c *connection) write(head []byte) error {
	n, err := c.Write(head)
	if n == 0 {
		return errUnwritten
	}
	return err
}

// exchangeOrDisconnect is exchange, but closes the connection a grace period after the attempt is
// abandoned. With a grace period of 0 it never does.
func (c *connection) exchangeOrDisconnect(
	ctx context.Context, grace time.Duration, d *protocol.Delivery,
) (result endpoint.Result, reusable bool, err error) {
	stop := func() bool { return true }
	if grace > 0 {
		stop = context.AfterFunc(ctx, func() {
			<-endpoint.AfterCancel(ctx).Done()
			time.AfterFunc(disconnectGrace(ctx, grace), func() { c.Close() })
		})
	}
	result, reusable, err = c.exchange(d)
	return result, stop() && reusable, err
}

// exchange posts one delivery and takes the answer. The connection can be used again only if reusable says so; else it has to be closed.
func (c *connection) exchange(d *protocol.Delivery) (result endpoint.Result, reusable bool, err error) {
	head, ok := c.appendHead(c.buffer[:0], d)
	c.buffer = head[:0]
	if !ok {
		return endpoint.Result{Outcome: protocol.Nacked, Reason: "a header of the job cannot be sent"}, true, nil
	}
	body := d.Job.Data()
	if len(head)+len(body) <= atOnceBytes {
		head, body = append(head, body...), nil
		c.buffer = head[:0]
	}
	if err := c.writeHead(head, len(body) == 0); err != nil {
		return result, false, err
	}
	if len(body) == 0 {
		return c.answer(d.MaxResultBytes)
	}
	written := make(chan error, 1)
	go func() {
		_, err := c.Write(body)
		written <- err
	}()
	result, reusable, err = c.answer(d.MaxResultBytes)
	// The deadline ends a write that the app does not read. One that is complete, but has not said so
	// yet, still succeeds, and the connection is kept.
	_ = c.SetWriteDeadline(time.Unix(1, 0)) // if the connection is closed, the write fails too
	complete := <-written == nil
	return result, reusable && complete && c.SetWriteDeadline(time.Time{}) == nil, err
}

// posted is what every answer answers.
var posted = &http.Request{Method: http.MethodPost}

// answer reads an answer to its end. An app may report progress for as long as it works, in the body
// or with 102 Processing, and only the end shows that it has finished. The handler timeout decides
// when that has taken too long.
//
// Most apps confirm every job with the same bytes until their Date header changes, so an answer that
// equals the last success is not parsed again.
func (c *connection) answer(maxResultBytes int) (result endpoint.Result, reusable bool, err error) {
	c.limit.N = maxAnswerHead
	if _, err := c.reader.Peek(1); err != nil {
		return result, false, err
	}
	first, _ := c.reader.Peek(c.reader.Buffered()) // neither this nor Discard reads
	if maxResultBytes == c.successLimit && bytes.Equal(first, c.success) {
		_, _ = c.reader.Discard(len(first))
		return c.successResult, true, nil
	}
	c.success, c.successLimit = append(c.success[:0], first...), maxResultBytes
	received := c.received
	result, reusable, err = c.parseAnswer(maxResultBytes)
	c.successResult = endpoint.Result{Outcome: protocol.Confirmed, Uninterrupted: result.Uninterrupted}
	if !reusable || result != c.successResult || c.received != received { // first is not a whole success
		c.success = c.success[:0]
	}
	return result, reusable, err
}

// Read implements net.Conn.
func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received += n
	return n, err
}

func (c *connection) parseAnswer(maxResultBytes int) (result endpoint.Result, reusable bool, err error) {
	for {
		c.limit.N = maxAnswerHead
		answer, err := http.ReadResponse(c.reader, posted) //nolint:bodyclose // read to its end, or the connection is closed
		if err != nil {
			return result, false, err
		}
		if informs(answer.StatusCode) {
			continue
		}
		c.limit.N = math.MaxInt64
		body, size, whole := c.readBody(answer, maxResultBytes)
		c.takeLog(answer)
		if !whole {
			return endpoint.Result{
				Outcome: protocol.Nacked, Reason: "the handler's answer broke off", Interrupted: true, AskedReplacement: asksReplacement(answer),
			}, false, nil
		}
		if endsWithConnection := answer.ContentLength < 0 && len(answer.TransferEncoding) == 0; endsWithConnection {
			c.mayHaveStopped.Store(true) // it also looks complete if the hang policy has killed the app
		}
		reusable = !answer.Close && answer.StatusCode >= http.StatusOK && c.reader.Buffered() == 0
		return c.handler.interpret(answer, body, size), reusable, nil
	}
}

// smallResultBytes is how much of a result is read without a reservation.
const smallResultBytes = 16 << 10

// readBody consumes the body of an answer. It returns the length, and as much of the start as may be
// needed of a result or a failure.
func (c *connection) readBody(answer *http.Response, maxResultBytes int) (start []byte, size int64, whole bool) {
	keep := int64(min(maxResultBytes, protocol.MaxResultBytes))
	if !succeeded(answer) {
		keep = maxErrorBytes
	}
	var err error
	if keep > 0 {
		if start, err = io.ReadAll(io.LimitReader(answer.Body, min(keep, smallResultBytes))); err != nil {
			return nil, 0, false
		}
	}
	if len(start) == smallResultBytes {
		if answer.ContentLength > 0 {
			keep = min(keep, answer.ContentLength)
		}
		if reserve := c.handler.ReserveResult; reserve != nil {
			defer reserve(keep)()
		}
		if start, err = io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(start), answer.Body), keep)); err != nil {
			return nil, 0, false
		}
	}
	size, err = io.Copy(io.Discard, answer.Body)
	return start, size + int64(len(start)), err == nil
}

// informs reports whether an answer of this status is followed by another one.
func informs(status int) bool {
	return status >= http.StatusContinue && status < http.StatusOK && status != http.StatusSwitchingProtocols
}
