package wire

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// Bounds of all lists of a frame together. The exact limits are checked after decoding.
const (
	maxFrameItems   = 10 * maxItems
	maxFrameHeaders = protocol.MaxHeaders * maxItems
)

// checkLists refuses an encoded frame with too many list elements. An empty element has two bytes
// on the wire and about a hundred in memory, so the size of a frame does not bound its cost.
func checkLists(raw []byte, m protoreflect.ProtoMessage) error {
	if len(raw) <= maxFrameItems {
		return nil
	}
	return new(listCounts).add(raw, m.ProtoReflect().Descriptor().Fields())
}

type listCounts struct{ items, headers int }

// add counts the elements in an encoded message. No frame is recursive, which bounds the depth.
func (c *listCounts) add(raw []byte, fields protoreflect.FieldDescriptors) error {
	for len(raw) > 0 {
		number, kind, tagBytes := protowire.ConsumeTag(raw)
		if tagBytes < 0 {
			return protowire.ParseError(tagBytes)
		}
		value := raw[tagBytes:]
		valueBytes := protowire.ConsumeFieldValue(number, kind, value)
		if valueBytes < 0 {
			return protowire.ParseError(valueBytes)
		}
		raw = value[valueBytes:]
		var content []byte
		if kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(value)
		}
		if field := fields.ByNumber(number); field != nil {
			if err := c.addField(field, content); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *listCounts) addField(field protoreflect.FieldDescriptor, content []byte) error {
	switch {
	case field.Cardinality() != protoreflect.Repeated:
	case field.Name() == "headers":
		c.headers++
		content = nil // a header holds no list
	case field.IsPacked():
		c.items += 1 + len(content)/protowire.SizeVarint(protocol.MaxSequence) // a lower bound
	default:
		c.items++
	}
	if c.items > maxFrameItems || c.headers > maxFrameHeaders {
		return invalid("too many %s in one frame; send at most %d items in each", field.Name(), maxItems)
	}
	if len(content) > 0 && field.Message() != nil {
		return c.add(content, field.Message().Fields())
	}
	return nil
}
