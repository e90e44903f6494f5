package transactions

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/procfs"

	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

// meter counts the bytes of both directions between clients and a server.
type meter struct{ bytes atomic.Int64 }

func (m *meter) Write(data []byte) (int, error) {
	m.bytes.Add(int64(len(data)))
	return len(data), nil
}

// listen returns an address that leads to target.
func (m *meter) listen(b *testing.B, target string) string {
	b.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	b.Cleanup(func() { _ = listener.Close() })
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(io.MultiWriter(to, m), from)
		_ = to.Close()
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				b.Error(err)
				return
			}
			go forward(client, server)
			go forward(server, client)
		}
	}()
	return listener.Addr().String()
}

// serverTime returns the processor time of the server's processes for a system's database.
func (s system) serverTime(b *testing.B) (seconds float64) {
	b.Helper()
	rows, _ := s.pool.Query(b.Context(), "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'")
	pids, err := pgx.CollectRows(rows, pgx.RowTo[int])
	must(b, err)
	for _, pid := range pids {
		process, err := procfs.NewProc(pid)
		must(b, err)
		stat, err := process.Stat()
		must(b, err)
		seconds += stat.CPUTime()
	}
	return seconds
}

func BenchmarkIdle(b *testing.B) {
	const period, month = 2 * time.Minute, 30 * 24 * time.Hour
	server := testpostgres.Start(b)
	var meters [2]meter
	systems := []system{
		startFlow(b, "ours", server, meters[0].listen(b, server.Address())), startRiver(b, server, meters[1].listen(b, server.Address())),
	}
	for _, s := range systems {
		s.commit(b)()
	}
	<-time.After(time.Minute)
	var before [len(meters)]float64
	for i, s := range systems {
		before[i] = s.serverTime(b)
		meters[i].bytes.Store(0)
	}
	<-time.After(period)
	for i, s := range systems {
		b.ReportMetric(float64(meters[i].bytes.Load())*float64(month/period)/1e9, s.name+"-GB/month")
		b.ReportMetric(100*(s.serverTime(b)-before[i])/period.Seconds(), s.name+"-%core")
	}
}
