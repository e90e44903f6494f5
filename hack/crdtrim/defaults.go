package main

// addDefaults walks a CRD and sets the defaults inside embedded core types.
func addDefaults(node any) {
	switch n := node.(type) {
	case map[string]any:
		// An empty `resources` asks for none and an absent one for the operator's default. The
		// empty map that this default adds is what tells them apart in Go.
		if requests := property(n, "runtime", "resources", "requests"); requests != nil {
			requests["default"] = map[string]any{}
		}
		allowNoContainers(property(n, "producer", "template", "spec"))
		if isSource := property(n, "flow") != nil; isSource {
			allowNoContainers(property(n, "template", "spec"))
		}
		for _, child := range n {
			addDefaults(child)
		}
	case []any:
		for _, child := range n {
			addDefaults(child)
		}
	}
}

// allowNoContainers makes the containers of a pod spec optional, if there is such a schema. The
// defaults keep the template's CEL rules simple.
func allowNoContainers(spec map[string]any) {
	if spec == nil {
		return
	}
	spec["default"] = map[string]any{}
	property(spec, "containers")["default"] = []any{}
	delete(spec, "required") // containers is the only required field of a pod
}

// property returns the schema of a nested property, or nil if there is none.
func property(schema map[string]any, names ...string) map[string]any {
	for _, name := range names {
		properties, _ := schema["properties"].(map[string]any)
		schema, _ = properties[name].(map[string]any)
	}
	return schema
}
