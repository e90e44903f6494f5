// Package spechash identifies specs by a hash that stays the same when Kubernetes adds fields.
package spechash

import (
	"encoding/json"
	"fmt"
	"hash/fnv"

	"k8s.io/apimachinery/pkg/util/rand"
)

// Of hashes the canonical JSON of v.
func Of(v any) (string, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return "", fmt.Errorf("encoding for a revision: %w", err)
	}
	canonical, err := CanonicalJSON(raw)
	if err != nil {
		return "", err
	}
	sum := fnv.New32a()
	sum.Write(canonical)
	return rand.SafeEncodeString(fmt.Sprint(sum.Sum32())), nil
}

// CanonicalJSON sorts the keys and leaves nulls and empty objects out, so that a field added to the core API by a newer operator does not
// change the hash of an old template.
func CanonicalJSON(raw []byte) ([]byte, error) {
	var tree any
	if err := json.Unmarshal(raw, &tree); err != nil {
		return nil, fmt.Errorf("decoding for a revision: %w", err)
	}
	canonical, err := json.Marshal(prune(tree))
	if err != nil {
		return nil, fmt.Errorf("encoding for a revision: %w", err)
	}
	return canonical, nil
}

// prune removes nulls and empty maps below v. Members of lists stay, for their place has a meaning.
func prune(v any) any {
	switch node := v.(type) {
	case map[string]any:
		for key, child := range node {
			child = prune(child)
			if inner, isMap := child.(map[string]any); child == nil || isMap && len(inner) == 0 {
				delete(node, key)
				continue
			}
			node[key] = child
		}
	case []any:
		for i := range node {
			node[i] = prune(node[i])
		}
	}
	return v
}
