package conditions

import (
	"fmt"
	"strings"
)

// UpdateCommand is the command that gives the pods of flows or pools the current runtime.
func UpdateCommand(namespace, resource string, names ...string) string {
	return "`" + fmt.Sprintf(`kubectl patch -n %s %s %s --type merge -p '{"spec":{"runtime":{"updatePolicy":"Rolling"}}}'`,
		namespace, resource, strings.Join(names, " ")) + "`"
}
