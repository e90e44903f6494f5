package workpulling

import (
	"testing"
	"time"
)

func TestUniqueTask(t *testing.T) {
	secret := t.TempDir() + "/secret"
	p, err := NewProducer(ProducerOptions{Flow: "shop", Queue: Memory(), Listen: "127.0.0.1:0", SharedSecret: secret, StopGrace: time.Millisecond})
	wantError(t, err, nil)
	background(t, p.Run)
	client, err := Dial(Flow{Address: p.Address()}, ClientOptions{Identity: SharedSecret(secret, "shop")})
	wantError(t, err, nil)
	index, unique := NewTask[int, struct{}]("index", nil), JobOptions{Unique: true}
	ids := map[string]bool{}
	for _, to := range []Submitter{p, client} {
		for _, doc := range []int{7, 8, 7, 7} {
			handle, err := index.Submit(t.Context(), to, doc, unique)
			wantError(t, err, nil)
			ids[handle.ID] = true
		}
		_, err = index.Submit(t.Context(), to, 7, JobOptions{Unique: true, ExpiresIn: time.Hour})
		wantError(t, err, ErrInvalid)
	}
	equal(t, len(ids), 4) // two documents of two accounts

	_, err = index.WithID("a").Submit(t.Context(), p, 7, unique)
	wantError(t, err, ErrInvalid)
	job := Job{ID: "b", Payload: []byte("1"), Options: unique}
	_, err = p.SubmitAsync(t.Context(), job)
	wantError(t, err, ErrInvalid)
	_, err = p.Replace(t.Context(), job)
	wantError(t, err, ErrInvalid)
	results := p.SubmitBatch(t.Context(), job, Job{ID: "c", Payload: []byte("1")})
	wantError(t, results[0].Err, ErrInvalid)
	wantError(t, results[1].Err, nil)
	ids["c"] = true

	page, _, err := p.ListJobs(t.Context(), JobFilter{})
	wantError(t, err, nil)
	stored := map[string]bool{}
	for _, job := range page {
		stored[job.ID] = true
	}
	equal(t, stored, ids)
}

func TestUniqueNameIsRefused(t *testing.T) {
	p := newTestProducer(t)
	index, named := NewTask[int, struct{}]("index", nil), JobOptions{UniqueName: "article-7"}
	job, err := index.Job(7, named)
	wantError(t, err, nil)
	for name, call := range map[string]func() error{
		"with an ID":     func() error { _, err := index.WithID("a").Submit(t.Context(), p, 7, named); return err },
		"unprintable":    func() error { _, err := index.Submit(t.Context(), p, 7, JobOptions{UniqueName: "a\n"}); return err },
		"in SubmitAsync": func() error { _, err := p.SubmitAsync(t.Context(), job); return err },
		"in SubmitBatch": func() error { return p.SubmitBatch(t.Context(), job)[0].Err },
		"in Replace":     func() error { _, err := p.Replace(t.Context(), job); return err },
		"in a fan-out":   func() error { _, err := p.FanOut(t.Context(), "b", []Job{job}, Job{}); return err },
	} {
		t.Run(name, func(t *testing.T) { wantError(t, call(), ErrInvalid) })
	}
}
