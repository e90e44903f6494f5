package promises

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/transport"
)

// createOutbox creates the table. Without PL/pgSQL the source polls it, on the fake clock, instead
// of waiting in the server on the real one.
func createOutbox(t *testing.T, server *postgrestest.Server, database string) {
	conn, err := pgx.Connect(t.Context(), server.URL(database))
	must(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), outbox.SQL("", ""))
	must(t, err)
	must(t, server.Exec(t.Context(), database, "REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC"))
}

// outboxTable is the app's outbox. Its source runs only during relay, so rows wait for other steps.
type outboxTable struct {
	w     *world
	conn  *pgx.Conn
	files source.Files
	// onSetAside has a function for the position of each row that the source has not decided yet.
	onSetAside map[int64]func(tick)
}

func openOutbox(w *world, url string) *outboxTable {
	conn, err := pgx.Connect(w.t.Context(), url)
	must(w.t, err)
	o := &outboxTable{w: w, conn: conn, files: source.Files{SecretDir: w.t.TempDir(), TLSDir: w.t.TempDir()}, onSetAside: map[int64]func(tick){}}
	must(w.t, os.WriteFile(filepath.Join(o.files.SecretDir, "url"), []byte(url), 0o600))
	_, err = conn.Exec(w.t.Context(), "DELETE FROM "+outbox.DefaultTable)
	must(w.t, err)
	return o
}

func (o *outboxTable) close() { must(o.w.t, o.conn.Close(o.w.t.Context())) }

// insert commits a row as the SDKs write it. Each header that has no column becomes an attribute.
func (o *outboxTable) insert(job protocol.Job, onSetAside func(tick)) {
	attributes := map[string]string{"workpulling-flow": flowName, jobid.KeyHeader: job.MessageID}
	for name, value := range job.Headers {
		if name != protocol.HeaderContentType && name != protocol.HeaderKey {
			attributes[name] = value
		}
	}
	var position int64
	must(o.w.t, o.conn.QueryRow(o.w.t.Context(),
		"INSERT INTO "+outbox.DefaultTable+" (payload, content_type, key, attributes) VALUES ($1, nullif($2, ''), nullif($3, ''), $4) RETURNING position",
		string(job.Payload), job.Headers[protocol.HeaderContentType], job.Headers[protocol.HeaderKey], attributes).Scan(&position))
	o.onSetAside[position] = onSetAside
}

// relay runs the real source until the table is empty, or for some seconds if it is stuck.
func (o *outboxTable) relay() {
	if o.isEmpty() {
		return
	}
	o.w.note("the source reads the outbox")
	peer, stopServer := o.serve()
	defer stopServer()
	loop := source.New(source.Options{
		Name: "outbox", Pod: "source", Open: outbox.New(runtimeconfig.PostgreSQLSource{}, flowName), Files: o.files, Producer: peer,
	})
	defer background(loop.Run)()
	for pause := 10 * time.Millisecond; pause < 10*time.Second && !o.isEmpty(); pause += pause / 2 {
		o.w.wait(pause)
		o.deleteSetAside()
	}
}

func (o *outboxTable) isEmpty() (empty bool) {
	must(o.w.t, o.conn.QueryRow(o.w.t.Context(), "SELECT NOT EXISTS (SELECT FROM "+outbox.DefaultTable+")").Scan(&empty))
	return empty
}

// deleteSetAside does what a person would, so that the later rows of a strict key go on.
func (o *outboxTable) deleteSetAside() {
	rows, _ := o.conn.Query(o.w.t.Context(), "DELETE FROM "+outbox.DefaultTable+" WHERE error IS NOT NULL RETURNING position, error")
	var position int64
	var reason string
	_, err := pgx.ForEachRow(rows, []any{&position, &reason}, func() error {
		o.onSetAside[position](o.w.note("  a row is set aside: %s", reason))
		return nil
	})
	must(o.w.t, err)
}

// serve offers the producer over gRPC in memory, because a socket would stop the fake clock.
func (o *outboxTable) serve() (_ transport.Peer, stop func()) {
	t := o.w.t
	ca, err := testkit.NewCA("ca", time.Now())
	must(t, err)
	certificate, key, err := ca.Issue("producer", "127.0.0.1", x509.ExtKeyUsageServerAuth)
	must(t, err)
	pair, err := tls.X509KeyPair(certificate, key)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.PEM())

	server := transport.NewServer(&tls.Config{Certificates: []tls.Certificate{pair}})
	pb.RegisterWorkPullingServer(server, o.w.service.Producer.LocalService(app))
	pb.RegisterSourcesServer(server, grants{strict: o.w.strictKeys})
	(&jobs.Server{Producer: o.w.producer.Load, Access: jobs.AsAdministrator(app)}).Register(server)
	listener := bufconn.Listen(1 << 16)
	stopServing := background(func(context.Context) { _ = server.Serve(listener) })

	peer := transport.Peer{
		Address: "producer", TLS: &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"},
		DialContext: func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) },
	}
	return peer, func() {
		server.Stop()
		stopServing()
	}
}

// grants lets the source read without a limit, in the place of the producer's sidecar.
type grants struct {
	pb.UnimplementedSourcesServer
	strict bool
}

func (g grants) Report(stream grpc.BidiStreamingServer[pb.SourceReport, pb.SourceGrant]) error {
	for {
		if _, err := stream.Recv(); err != nil {
			return err
		}
		if err := stream.Send(&pb.SourceGrant{Active: true, App: true, Strict: g.strict, Room: 1000, MaxPayloadBytes: 1 << 20, Level: protocol.Level}); err != nil {
			return err
		}
	}
}
