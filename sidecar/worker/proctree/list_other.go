//go:build !linux && !darwin

package proctree

import "errors"

func list() ([]process, error) { return nil, errors.ErrUnsupported }
