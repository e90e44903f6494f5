package outbox

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// actionAttribute makes a row a cancellation or a replacement. No header can have this name, so a source
// of 0.8 sets such a row aside instead of taking it for a job.
const actionAttribute = "@action"

// takeAction moves a row's action out of its attributes, or returns why it cannot be carried out.
func (r *reader) takeAction(m *source.Message) error {
	text, given := m.Attributes[actionAttribute]
	if !given {
		return nil
	}
	delete(m.Attributes, actionAttribute)
	switch action := source.Action(text); {
	case action != source.Cancel && action != source.Replace:
		return fmt.Errorf("its attribute %s is %.40q; write %s or %s", actionAttribute, text, source.Cancel, source.Replace)
	case m.AppKey == "":
		return fmt.Errorf("it has the attribute %s, but names no job; give it the attribute %s", actionAttribute, idAttribute)
	case protocol.UniqueOf(m.Attributes) != "":
		return fmt.Errorf("a unique job cannot have the attribute %s; remove one of them", actionAttribute)
	case r.levels == "": // the table's writers gain this right only by a step of its owner
		return fmt.Errorf("it has the attribute %s, which needs the table of levels; apply what \"workpulling outbox %s --sql\" prints", actionAttribute, r.flow)
	case r.settings.Level < protocol.OutboxActionLevel:
		return fmt.Errorf("it has the attribute %s, which needs a producer of 0.9 or later; update the flow's producers", actionAttribute)
	default:
		m.Action = action
		return nil
	}
}

// rowID is jobid.OfApp for the row o.
var rowID = fmt.Sprintf(`(SELECT CASE WHEN given LIKE '|%%' OR octet_length(given) > %d
	THEN '|sha256|' || encode(sha256(convert_to(CASE WHEN given LIKE '|%%' THEN '|%s|' ELSE '' END || given, 'UTF8')), 'hex') ELSE given END
	FROM (SELECT o.attributes::jsonb ->> '%s') AS a (given))`, protocol.MaxIDBytes, jobid.AppScope, idAttribute)

// deleteOvertaken deletes the rows of the flow $2 that lie before a row of their id or name, unless the
// reader holds them ($1). $3 and $4 give such a row's position by id and by name, and $5 is the largest.
// No row overtakes a withheld one of its name, because both have the same key.
var deleteOvertaken = `DELETE FROM {table} o WHERE EXISTS (SELECT FROM {table} WHERE retry_at IS NOT NULL)
	AND position < $5::bigint AND ` + notHeld + ` AND coalesce(attributes::jsonb ->> '` + flowAttribute + `', $2) = $2
	AND (position < ($3::text::jsonb ->> ` + rowID + `)::bigint
		OR retry_at IS NOT NULL AND position < ($4::text::jsonb ->> concat(attributes::jsonb ->> '` + protocol.HeaderUnique + `', E'\n',
			attributes::jsonb ->> '` + cloudevents.TypeHeader + `', E'\n', ` + rowKey + `))::bigint)`

// supersede deletes the earlier rows that a cancellation, a replacement or a named unique job has
// overtaken while they were set aside or withheld. They would otherwise undo it when they become due.
func (r *reader) supersede(ctx context.Context, messages []source.Message) error {
	byID, byName := map[string]int64{}, map[string]int64{}
	var last int64
	for _, m := range messages {
		position, unique := positionOf(m), m.Attributes[protocol.HeaderUnique]
		switch {
		case m.Invalid != nil:
			continue
		case m.Action != source.Submit:
			byID[m.AppID()] = max(byID[m.AppID()], position)
		case strings.HasPrefix(unique, protocol.UniqueNamePrefix):
			name := unique + "\n" + m.Attributes[cloudevents.TypeHeader] + "\n" + m.JobKey()
			byName[name] = max(byName[name], position)
		default:
			continue
		}
		last = max(last, position)
	}
	if last == 0 {
		return nil
	}
	ids, _ := json.Marshal(byID) // these maps always encode
	names, _ := json.Marshal(byName)
	var batch pgx.Batch
	batch.Queue(withoutJIT)
	batch.Queue(r.sql(deleteOvertaken), r.heldIDs(), r.flow, string(ids), string(names), last)
	return classify(r.pool.SendBatch(ctx, &batch).Close())
}
