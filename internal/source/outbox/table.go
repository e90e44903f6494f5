package outbox

import (
	"cmp"
	"context"
	_ "embed" // for tableTemplate
	"errors"
	"fmt"
	"strings"
	"text/template"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/internal/source"
)

// The default schema has the name that the default table had in 0.7.
const (
	defaultSchema = "workpulling_outbox"
	defaultName   = "jobs"
	earlierName   = defaultSchema
	// DefaultTable is the table of a source that names none.
	DefaultTable = defaultSchema + "." + defaultName

	// A table's registry lists its flows, and beside it are the levels of their sources. A column would
	// hide the registry from a source of 0.8.
	registryName = "flows"
	levelsName   = "levels"
	// MaxNameBytes is the longest name of a table whose registry's name PostgreSQL does not cut.
	MaxNameBytes = 63 - len("_"+registryName)
)

//go:embed table.sql.tmpl
var tableTemplate string

// IsDefault reports whether a schema and a table, which may be empty, mean DefaultTable.
func IsDefault(schema, table string) bool {
	return schema == "" && (table == "" || table == earlierName) || schema == defaultSchema && table == defaultName
}

// SQL returns one statement, which may be repeated, that creates a table and its registry of flows and levels.
func SQL(schema, table string) string {
	values := struct {
		IsDefault     bool
		Schema, Table string
		Registry      []struct{ Name, Columns string }
	}{IsDefault: IsDefault(schema, table)}
	if values.IsDefault {
		schema, table = defaultSchema, defaultName
	}
	if schema != "" {
		values.Schema = quoted("", schema)
	}
	values.Table = quoted(schema, table)
	values.Registry = []struct{ Name, Columns string }{
		{beside(schema, table, registryName), "name text PRIMARY KEY"},
		{beside(schema, table, levelsName), "flow text, level integer, PRIMARY KEY (flow, level)"},
	}
	var body strings.Builder
	_ = template.Must(template.New("").Funcs(template.FuncMap{"literal": literal}).Parse(tableTemplate)).Execute(&body, values) // the fields exist
	return doBlock(body.String()) + ";\n"
}

// beside returns the quoted name of a table that belongs to an outbox.
func beside(schema, table, name string) string {
	if schema == defaultSchema && table == defaultName {
		return quoted(schema, name)
	}
	return quoted(schema, table+"_"+name)
}

func quoted(schema, table string) string {
	if schema == "" {
		return pgx.Identifier{table}.Sanitize()
	}
	return pgx.Identifier{schema, table}.Sanitize()
}

// literal quotes a text, whatever the server's standard_conforming_strings.
func literal(text string) string {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if strings.Contains(text, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}

// doBlock returns the statement that runs a body of PL/pgSQL, whatever names that contains.
func doBlock(body string) string {
	tag := "$workpulling$"
	for strings.Contains(body, tag) {
		tag = "$_" + tag[1:]
	}
	return "DO " + tag + "\n" + body + tag
}

// location is where a source's rows are. Its names are quoted.
type location struct {
	// registry is empty for a table of 0.7, and levels for one of 0.8.
	table, registry, levels string
	// mayRecordLevel says that the source has the rights that levels needs.
	mayRecordLevel bool
	// hidesDefault says that DefaultTable exists beside a table of 0.7 that was not moved.
	hidesDefault bool
}

const (
	// selectTable returns the schema and the name of the table $1, and whether DefaultTable exists. If $2, that
	// takes the place of the view that its move has left, and if $3, of a missing table.
	selectTable = `SELECT nspname::text, relname::text, moved IS NOT NULL
	FROM (SELECT to_regclass($1)::oid AS named, (SELECT oid FROM pg_class
			WHERE relname = '` + defaultName + `' AND relnamespace = to_regnamespace('` + defaultSchema + `')) AS moved) found,
		pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE c.oid = CASE WHEN $3 AND named IS NULL OR $2 AND EXISTS (SELECT FROM pg_rewrite r JOIN pg_depend ON objid = r.oid
		WHERE ev_class = named AND refobjid = moved) THEN moved ELSE named END`
	// isRegistry is false for a table of the app that merely has the name.
	isRegistry = `SELECT EXISTS (SELECT FROM pg_class JOIN pg_attribute ON attrelid = oid WHERE oid = to_regclass($1) AND relnatts = 1 AND attname = 'name')`
	// selectLevels returns no row unless $1 is a table of levels, and otherwise whether the user may write to it.
	selectLevels = `SELECT has_table_privilege(attrelid, 'SELECT') AND has_table_privilege(attrelid, 'INSERT')
	FROM pg_attribute WHERE attrelid = to_regclass($1) AND (attnum, attname) IN ((1, 'flow'), (2, 'level')) GROUP BY attrelid HAVING count(*) = 2`
	insertLevel = `INSERT INTO {levels} (flow, level) VALUES ($1, $2) ON CONFLICT DO NOTHING`

	isRegistered = `SELECT EXISTS (SELECT FROM {registry} WHERE name = $1)`
	// insertFlow also releases the flow's rows that other sources have set aside while it was not registered.
	insertFlow = `WITH registered AS (INSERT INTO {registry} (name) VALUES ($1) ON CONFLICT DO NOTHING)
	UPDATE {table} SET retry_at = NULL, error = NULL
	WHERE retry_at < 'infinity' AND error IS NOT NULL AND attributes::jsonb ->> '` + flowAttribute + `' = $1`
)

func (r *reader) locate(ctx context.Context) (l location, err error) {
	schema, table := r.config.Schema, cmp.Or(r.config.Table, earlierName)
	mayHaveMoved := table == earlierName
	meansDefault := mayHaveMoved && schema == ""
	named := quoted(schema, table)
	var hasDefault, hasRegistry bool
	err = r.pool.QueryRow(ctx, selectTable, named, mayHaveMoved, meansDefault).Scan(&schema, &table, &hasDefault)
	if errors.Is(err, pgx.ErrNoRows) {
		if meansDefault {
			named = DefaultTable
		}
		return l, source.WithRemedy(fmt.Errorf("%w: the database has no table %s", source.ErrNotFound, named),
			"create it with the SQL of \"workpulling outbox "+r.flow+" --sql\", or correct its name in the JobSource")
	} else if err != nil {
		return l, classify(err)
	}
	l.table, l.hidesDefault = quoted(schema, table), meansDefault && hasDefault && table == earlierName
	registry, levels := beside(schema, table, registryName), beside(schema, table, levelsName)
	if err := r.pool.QueryRow(ctx, isRegistry, registry).Scan(&hasRegistry); err != nil || !hasRegistry {
		return l, classify(err)
	}
	l.registry = registry
	err = r.pool.QueryRow(ctx, selectLevels, levels).Scan(&l.mayRecordLevel)
	if errors.Is(err, pgx.ErrNoRows) {
		return l, nil
	}
	l.levels = levels
	return l, classify(err)
}

// checkLocation ends the reader if the table has moved, or has gained or lost its registry.
func (r *reader) checkLocation(ctx context.Context) error {
	now, err := r.locate(ctx)
	switch {
	case err != nil:
		return err
	case now != r.location:
		return source.ErrReopen
	}
	return r.register(ctx)
}

// register lets the SDKs insert rows for the flow. It needs the right to insert only for a missing name.
func (r *reader) register(ctx context.Context) error {
	if r.registry == "" {
		return nil
	}
	var registered bool
	err := r.pool.QueryRow(ctx, r.sql(isRegistered), r.flow).Scan(&registered)
	if err == nil && !registered {
		_, err = r.pool.Exec(ctx, r.sql(insertFlow), r.flow)
	}
	return classify(err)
}

// recordLevel lets the SDKs insert the rows that need the level of this source and its producer.
func (r *reader) recordLevel(ctx context.Context) error {
	if !r.mayRecordLevel || r.settings.Level == 0 {
		return nil
	}
	_, err := r.pool.Exec(ctx, r.sql(insertLevel), r.flow, r.settings.Level)
	return classify(err)
}

// warning says why the SDKs cannot insert rows for the flow, although the source reads.
func (r *reader) warning() source.Trouble {
	switch {
	case r.hidesDefault:
		return source.Trouble{
			Cause:  "it reads " + r.table + ", and not " + DefaultTable + ", which exists too",
			Remedy: "drop the first once it is empty and no app of 0.7 inserts there",
		}
	case r.levels != "" && !r.mayRecordLevel:
		return source.Trouble{
			Cause:  "it cannot write to " + r.levels + ", so the SDKs cannot cancel or replace jobs in transactions",
			Remedy: "grant the source's user SELECT and INSERT on that table",
		}
	}
	return source.Trouble{}
}
