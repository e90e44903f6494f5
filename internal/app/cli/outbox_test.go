package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/source/outbox"
)

func runOutbox(t *testing.T, arguments ...string) (code int, output string) {
	var out strings.Builder
	root := command("")
	root.SetArgs(append([]string{"outbox"}, arguments...))
	root.SetOut(&out)
	root.SetErr(&out)
	return execute(t.Context(), root), out.String()
}

func TestOutboxPrintsASourceButNoSecret(t *testing.T) {
	// YAML would read the names "no" and "null" as other types.
	for table, want := range map[string]v1alpha1.PostgreSQLSourceSpec{
		`null.a"#\b`: {Schema: "null", Table: `a"#\b`}, "jobs": {Table: "jobs"}, outbox.DefaultTable: {}, "workpulling_outbox": {},
	} {
		_, out := runOutbox(t, "no", "--table", table)
		var source v1alpha1.JobSource
		if err := yaml.UnmarshalStrict([]byte(out), &source); err != nil || strings.Contains(out, "\n---") {
			t.Fatalf("want one document, got %v:\n%s", err, out)
		}
		spec := v1alpha1.JobSourceSpec{
			Flow: "no", PostgreSQL: &want,
			ReadAhead: v1alpha1.ReadAheadSpec{MinJobs: 50_000}, CredentialsSecretRef: v1alpha1.CredentialsSecretRef{Name: "no-outbox"},
		}
		if diff := cmp.Diff([]any{"no", spec}, []any{source.Name, source.Spec}); diff != "" {
			t.Errorf("%s: %s", table, diff)
		}
	}
}

func TestOutboxChecksItsArguments(t *testing.T) {
	for _, c := range []struct {
		arguments []string
		code      int
		want      string
	}{
		{[]string{"shop", "--sql"}, 0, `CREATE TABLE "workpulling_outbox"."jobs" (`},
		{[]string{"shop", "--sql", "--table", `Sales.a";b`}, 0, `CREATE INDEX ON "Sales"."a"";b" (`},
		{[]string{"sales/shop"}, exitUsage, "without a namespace"},
		{[]string{"shop", "--table", "a\nkind:"}, exitUsage, "--table"},
		{[]string{"shop", "--table", "a.b.c"}, exitUsage, "--table"},
		{[]string{"shop", "--table", ""}, exitUsage, "--table"},
		{[]string{"shop", "--table", strings.Repeat("é", 29)}, exitUsage, "57 bytes"},
	} {
		if code, out := runOutbox(t, c.arguments...); code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%q exits with %d, want %d and %q in:\n%s", c.arguments, code, c.code, c.want, out)
		}
	}
}
