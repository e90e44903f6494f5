package main

import (
	"fmt"

	"github.com/workpulling/workpulling/internal/base/docgen"
	"github.com/workpulling/workpulling/runtime/simulation"
)

// writeClasses replaces the table of fault classes in a page that already has one.
func writeClasses(path string) error {
	const section = "classes"
	_, found, err := docgen.Read(path, section)
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%s has no section %q", path, section)
	}
	return docgen.Replace(path, section, simulation.ClassTable())
}
