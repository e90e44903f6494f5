package cli

import (
	"slices"
	"testing"
)

func TestTableAlignsEscapedTextAndTrimsLines(t *testing.T) {
	rows := table{{"ID", "KEY", "REASON"}, {"größe", "", "a\tb"}, {"x\n", "k", ""}}
	const want = "ID      KEY   REASON\n" + "größe         a\\tb\n" + "x\\n     k\n"
	if got := rows.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestTableAllocatesNothingForEachRow(t *testing.T) {
	rows := slices.Repeat(table{{"order-17", "", "send"}}, 10_000)
	if n := testing.AllocsPerRun(1, func() { _ = rows.String() }); n > 100 {
		t.Errorf("%.0f allocations for %d rows", n, len(rows))
	}
}
