package local

import (
	"bytes"
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
)

// flowName returns the recorded flow, or the zero value if there is no record.
func (t *table) flowName() (queue.FlowName, error) {
	record := t.meta.Get(keyName)
	if record == nil {
		return queue.FlowName{}, nil
	}
	fields, err := unseal(keyName, record)
	if err != nil {
		return queue.FlowName{}, fmt.Errorf("%w: name of the flow: %w", queue.ErrConflict, err)
	}
	r := newReader(fields)
	return queue.FlowName{Namespace: r.Text(), Name: r.Text()}, nil
}

func (t *table) putFlowName(flow queue.FlowName) error {
	return t.meta.Put(keyName, seal(keyName, codec.AppendText(codec.AppendText(nil, flow.Namespace), flow.Name)))
}

// secret returns the queue's secret, if it has one.
func (t *table) secret() (secret queue.Secret, ok bool, err error) {
	record := t.meta.Get(keySecret)
	if record == nil {
		return queue.Secret{}, false, nil
	}
	fields, err := unseal(keySecret, record)
	if err == nil && len(fields) != len(queue.Secret{}) {
		err = errRecord
	}
	if err != nil {
		return queue.Secret{}, false, fmt.Errorf("%w: secret: %w", queue.ErrConflict, err)
	}
	return queue.Secret(fields), true, nil
}

// readWorkers returns the recorded incarnations in key order.
func (t *table) readWorkers() ([]protocol.Incarnation, error) {
	var workers []protocol.Incarnation
	err := t.workers.ForEach(func(key, record []byte) error {
		w, err := decodeWorker(key, record)
		if err != nil {
			return fmt.Errorf("%w: worker under %x: %w", queue.ErrConflict, key, err)
		}
		workers = append(workers, w)
		return nil
	})
	return workers, err
}

// putWorkers replaces the recorded incarnations. It writes only the difference, because most of a
// pool is unchanged when one worker joins.
func (t *table) putWorkers(workers []protocol.Incarnation) {
	wanted := make(map[string]bool, len(workers))
	for _, w := range workers {
		wanted[string(workerKey(w))] = true
	}
	var gone [][]byte
	cursor := t.workers.Cursor()
	for key, _ := cursor.First(); key != nil; key, _ = cursor.Next() {
		if wanted[string(key)] {
			delete(wanted, string(key))
		} else {
			gone = append(gone, bytes.Clone(key))
		}
	}
	for _, key := range gone {
		t.delete(t.workers, key)
	}
	for _, w := range workers {
		if key := workerKey(w); wanted[string(key)] {
			t.put(t.workers, key, seal(key, nil))
		}
	}
}

func workerKey(w protocol.Incarnation) []byte {
	return codec.AppendText(codec.AppendText(nil, w.PodUID), w.BootNonce)
}

func decodeWorker(key, record []byte) (protocol.Incarnation, error) {
	fields, err := unseal(key, record)
	if err != nil {
		return protocol.Incarnation{}, err
	}
	r := newReader(key)
	w := protocol.Incarnation{PodUID: r.Text(), BootNonce: r.Text()}
	if r.Failed || len(r.Rest) > 0 || len(fields) > 0 || w.PodUID == "" || w.BootNonce == "" {
		return protocol.Incarnation{}, fmt.Errorf("%w: fields", errRecord)
	}
	return w, nil
}
