package wire

import (
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func encodeLocks(l *protocol.Locks) *pb.Locks {
	if l == nil {
		return nil
	}
	return &pb.Locks{Key: uint64(l.Key), Name: uint64(l.Name), Task: uint64(l.Task), Per: uint64(l.Per), Value: uint64(l.Value)}
}

func decodeLocks(l *pb.Locks) *protocol.Locks {
	if l == nil {
		return nil
	}
	return &protocol.Locks{
		Key: protocol.KeyHash(l.Key), Name: protocol.KeyHash(l.Name),
		Task: protocol.KeyHash(l.Task), Per: protocol.KeyHash(l.Per), Value: protocol.KeyHash(l.Value),
	}
}

func encodeAbandoned(handlers []protocol.AbandonedHandler) (out []*pb.AbandonedHandler) {
	for _, h := range handlers {
		out = append(out, &pb.AbandonedHandler{StoreSeq: h.StoreSeq, Locks: encodeLocks(&h.Locks)})
	}
	return out
}

// decodeAbandoned leaves the limit to RegisterConsumer.Validate.
func decodeAbandoned(handlers []*pb.AbandonedHandler) (out []protocol.AbandonedHandler) {
	for _, h := range handlers {
		handler := protocol.AbandonedHandler{StoreSeq: h.GetStoreSeq()}
		if locks := decodeLocks(h.GetLocks()); locks != nil {
			handler.Locks = *locks
		}
		out = append(out, handler)
	}
	return out
}
