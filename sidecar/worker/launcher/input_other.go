//go:build !linux

package launcher

import "os"

func openInput(dir string, payload []byte) (*os.File, error) { return unlinkedFile(dir, payload) }
