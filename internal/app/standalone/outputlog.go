package standalone

import (
	"os"
	"path/filepath"
)

// maxOutputLog is the size at which the output log starts a new file. One older file is kept.
const maxOutputLog = 2 << 20

// OutputLogs returns the files in which a run keeps the recent output of its apps, each line after
// "[name] ", and that of the runtime, without a prefix. The older file may not exist.
func OutputLogs(dataDir string) (older, current string) {
	current = filepath.Join(dataDir, "run", "output.log")
	return current + ".1", current
}

// outputLog writes those files. It ignores errors, because a full disk must not stop a run.
type outputLog struct {
	older, current string
	file           *os.File
	size           int
}

// keepOutput copies output to the log of a data directory until stop is called.
func (s *Screen) keepOutput(dataDir string) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.older, s.log.current = OutputLogs(dataDir)
	if hasRoom(dataDir) { // otherwise the queues need the space, and run/ is on another disk
		s.log.older = linkToLogs(dataDir, s.log.older)
		s.log.current = linkToLogs(dataDir, s.log.current)
	}
	s.log.open(os.O_APPEND)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		_ = s.log.file.Close()
		s.log = outputLog{}
	}
}

// linkToLogs makes a path in run/ a link into logs/, which outlasts the run. It returns the file to write.
func linkToLogs(dataDir, path string) string {
	target, err := filepath.Abs(filepath.Join(dataDir, "logs", filepath.Base(path)))
	if err == nil {
		err = os.MkdirAll(filepath.Dir(target), 0o700)
	}
	link := target
	if _, notLink := os.Readlink(filepath.Dir(path)); notLink != nil {
		link = filepath.Join("..", "logs", filepath.Base(path)) // another container can mount the directory elsewhere
	}
	if err == nil {
		err = os.Symlink(link, path)
	}
	if err != nil {
		return path
	}
	return target
}

func (l *outputLog) open(mode int) {
	l.file, _ = os.OpenFile(l.current, os.O_WRONLY|os.O_CREATE|mode, 0o600)
	l.size = 0
	if info, err := l.file.Stat(); err == nil {
		l.size = int(info.Size())
	}
}

func (l *outputLog) write(lines string) {
	if l.file == nil {
		return
	}
	_, _ = l.file.WriteString(lines)
	if l.size += len(lines); l.size >= maxOutputLog {
		_ = l.file.Close()
		_ = os.Rename(l.current, l.older)
		l.open(os.O_TRUNC)
	}
}
