//go:build unix

package launcher

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestAScriptThatCannotStartIsFoundBeforeItsFirstJob(t *testing.T) {
	for text, want := range map[string]error{
		"#! /bin/sh -e\n":       nil,
		"#!/bin/sh -e\r\n":      nil,
		"#!/bin/sh\r\n":         errCRLF,
		"#!/usr/bin/env sh\r\n": errCRLF,
		"#!/no/such/shell\n":    fs.ErrNotExist,
	} {
		script := filepath.Join(t.TempDir(), "script")
		if err := os.WriteFile(script, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := checkProgram(script); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", text, err, want)
		}
	}
}
