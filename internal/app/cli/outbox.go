package cli

import (
	_ "embed"
	"fmt"
	"regexp"
	"strconv"
	"text/template"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/source/outbox"
)

//go:embed outbox.yaml.tmpl
var outboxTemplate string

// tableName has no line break, which would end a comment of the output.
var tableName = regexp.MustCompile(`^(?:([^.\pC\pZ]{1,63})\.)?([^.\pC\pZ]+)$`)

// outboxManifests are the values of outboxTemplate. Schema and Table may be empty.
type outboxManifests struct {
	Program, Flow, Schema, Table string
}

func outboxCommand() *cobra.Command {
	var onlySQL bool
	var table string
	cmd := &cobra.Command{
		Use:   "outbox FLOW",
		Short: "Print what an app needs to submit in its own transactions", Args: usageArgs(cobra.ExactArgs(1)),
		Long: `Outbox prints a JobSource that moves an app's jobs from a PostgreSQL table into the flow, or with --sql that table.
Several flows can share the table. It contacts nothing. The Secret with the connection string is yours to create.`,
		Example: `  workpulling outbox shop --sql | psql "$DATABASE_URL"
  workpulling outbox shop | kubectl apply -f -`,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().BoolVar(&onlySQL, "sql", false, "print only the SQL that creates the table")
	cmd.Flags().StringVar(&table, "table", outbox.DefaultTable, "`name` of the table, or SCHEMA.NAME")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		parts := tableName.FindStringSubmatch(table)
		switch {
		case !isFlowName(args[0]):
			return usagef("a flow cannot be named %q; give its name without a namespace", args[0])
		case len(parts) == 0 || len(parts[2]) > outbox.MaxNameBytes:
			return usagef("--table %q: give NAME or SCHEMA.NAME without spaces, with a NAME of up to %d bytes", table, outbox.MaxNameBytes)
		}
		m := outboxManifests{Program: cmd.Root().DisplayName(), Flow: args[0]}
		if !outbox.IsDefault(parts[1], parts[2]) {
			m.Schema, m.Table = parts[1], parts[2]
		}
		if onlySQL {
			_, err := fmt.Fprint(cmd.OutOrStdout(), outbox.SQL(m.Schema, m.Table))
			return err
		}
		return template.Must(template.New("").Funcs(template.FuncMap{"quote": strconv.Quote}).Parse(outboxTemplate)).Execute(cmd.OutOrStdout(), m)
	}
	return cmd
}
