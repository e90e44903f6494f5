package intake

import (
	"net/http"
	"time"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
)

// orphanView is one job that its producer never acknowledged (G-X16).
type orphanView struct {
	ID       string    `json:"id"`
	Sequence int64     `json:"sequence"`
	State    string    `json:"state"`
	StoredAt time.Time `json:"storedAt"`
}

func listOrphans(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	after, limit, err := pageOf(r, jobs.DefaultPage, jobs.MaxPage)
	if err != nil {
		return err
	}
	orphans, err := s.Producer.ListOrphans(r.Context(), after, limit)
	if err != nil {
		return err
	}
	var next int64
	if len(orphans) == limit && limit > 0 {
		next = orphans[limit-1].StoreSeq
	}
	writePage(w, orphans, next, func(o queue.JobInfo) orphanView {
		return orphanView{ID: o.MessageID, Sequence: o.StoreSeq, State: o.Status, StoredAt: o.StoredAt}
	})
	return nil
}

func acceptOrphan(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	seq, err := sequenceOf(r)
	if err != nil {
		return err
	}
	ref, err := s.Orphan(r.Context(), seq)
	if err != nil {
		return err
	}
	if err := checkIdentity(r, ref); err != nil {
		return err
	}
	return decide(w, r, s, jobs.AcceptOrphan, ref)
}

// auditView is one operation of an administrator.
type auditView struct {
	Number   uint64    `json:"number"`
	At       time.Time `json:"at"`
	Action   string    `json:"action"`
	ID       string    `json:"id"`
	Sequence int64     `json:"sequence"`
	Text     string    `json:"text"`
}

func listAudit(w http.ResponseWriter, r *http.Request, s jobs.Service) error {
	after, limit, err := pageOf(r, jobs.DefaultPage, jobs.MaxPage)
	if err != nil {
		return err
	}
	lines, err := s.Producer.ListAudit(r.Context(), uint64(after), limit)
	if err != nil {
		return err
	}
	var next int64
	if len(lines) == limit && limit > 0 {
		next = int64(lines[limit-1].Number)
	}
	writePage(w, lines, next, func(l queue.AuditLine) auditView {
		return auditView{Number: l.Number, At: l.At, Action: l.Action, ID: l.MessageID, Sequence: l.StoreSeq, Text: l.Text}
	})
	return nil
}
