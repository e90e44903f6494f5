package manifest

import (
	"errors"
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

const (
	maxFileBytes = 16 << 20
	// maxDataBytes is the size up to which a named file that looks like data is parsed, for an exact error.
	maxDataBytes = 64 << 10
	maxDepth     = 200
	// maxAliasBytes is shared by all documents, so that many small ones cannot multiply it.
	maxAliasBytes = 16 << 20
	// nodeBytes is what a value counts besides its text.
	nodeBytes = 16
	// maxValues bounds the API server's validator, which compares each error with all earlier ones.
	maxValues = 10_000
	maxErrors = 50
)

// checkShape refuses a document before decoding expands its aliases.
func (l *loader) checkShape(node *yaml.Node, depth int, inAlias bool) error {
	if inAlias {
		l.aliasBytes += nodeBytes + len(node.Value)
	}
	switch {
	case depth > maxDepth:
		return fmt.Errorf("line %d: values are nested more than %d deep; check the brackets and aliases", node.Line, maxDepth)
	case inAlias && l.aliasBytes > maxAliasBytes:
		return fmt.Errorf("line %d: YAML aliases repeat more than %d MiB; use fewer of them", node.Line, maxAliasBytes>>20)
	case node.Alias != nil:
		return l.checkShape(node.Alias, depth, true)
	}
	for _, child := range node.Content {
		if err := l.checkShape(child, depth+1, inAlias); err != nil {
			return err
		}
	}
	return nil
}

func countValues(value any) int {
	n := 1
	switch value := value.(type) {
	case map[string]any:
		for _, member := range value {
			n += countValues(member)
		}
	case []any:
		for _, item := range value {
			n += countValues(item)
		}
	}
	return n
}

// joinBriefly is errors.Join with limits on the number and the length of the errors.
func joinBriefly(errs []error) error {
	if len(errs) > maxErrors {
		errs = append(errs[:maxErrors], fmt.Errorf("stopped after %d errors; correct these to see the others", maxErrors))
	}
	for i, err := range errs {
		if short := textenc.Shorten(err.Error()); short != err.Error() {
			errs[i] = errors.New(short)
		}
	}
	return errors.Join(errs...)
}
