package local

import "io"

var zeros [1 << 20]byte

// writeZeros is the fallback for file systems without fallocate. It overwrites the range.
func writeZeros(file io.WriterAt, offset, bytes int64) error {
	for end := offset + bytes; offset < end; {
		n, err := file.WriteAt(zeros[:min(int64(len(zeros)), end-offset)], offset)
		if err != nil {
			return err
		}
		offset += int64(n)
	}
	return nil
}
