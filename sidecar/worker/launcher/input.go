package launcher

import (
	"errors"
	"os"
)

// unlinkedFile returns a read-only file with the payload that has no name in dir.
func unlinkedFile(dir string, payload []byte) (*os.File, error) {
	file, err := os.CreateTemp(dir, "payload")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	reader, err := os.Open(file.Name())
	// The mode lets a command open /dev/stdin after it has changed its user.
	err = errors.Join(err, os.Remove(file.Name()), file.Chmod(0o444))
	if err == nil {
		_, err = file.Write(payload)
	}
	if err != nil {
		reader.Close()
		return nil, err
	}
	return reader, nil
}
