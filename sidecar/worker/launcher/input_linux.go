package launcher

import (
	"os"

	"golang.org/x/sys/unix"
)

// openInput returns a seekable file with the payload. It is in memory, or in dir if the kernel or a
// sandbox refuses that. It is never a pipe, with which some tools succeed on a part of their input.
func openInput(dir string, payload []byte) (*os.File, error) {
	fd, err := unix.MemfdCreate("payload", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return unlinkedFile(dir, payload)
	}
	file := os.NewFile(uintptr(fd), "payload")
	if _, err = file.WriteAt(payload, 0); err == nil {
		_, err = unix.FcntlInt(file.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_WRITE|unix.F_SEAL_GROW|unix.F_SEAL_SHRINK)
	}
	if err != nil {
		file.Close()
		return unlinkedFile(dir, payload)
	}
	return file, nil
}
