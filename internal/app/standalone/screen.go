package standalone

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/textenc"
)

// Screen shows a run to a person, and to a program if one listens.
type Screen struct {
	// Out gets what is meant for people: what the run says, the output of apps, and the status unless Machine is set.
	Out io.Writer
	// Machine, where it is set, gets one JSON object a flow and second.
	Machine io.Writer
	// Live keeps the status in the last lines of a terminal; without it the status is printed anew when it has changed.
	Live bool
	// Width is the width of the terminal, for Live (80 columns).
	Width func() int
	// Quiet leaves out the status and all that is said but warnings.
	Quiet bool

	mu       sync.Mutex
	log      outputLog
	status   []string             // what is shown last
	troubles map[string]string    // by flow: the label that announce saw last
	noticed  map[string]time.Time // by flow and reason: when a notice last applied
}

// every is how often the status is due.
func (s *Screen) every() time.Duration {
	switch {
	case s.Machine != nil:
		return time.Second
	case s.Live:
		return 250 * time.Millisecond
	}
	return 2 * time.Second
}

// say prints a line, unless the screen is quiet.
func (s *Screen) say(format string, args ...any) {
	if !s.Quiet {
		s.warn(format, args...)
	}
}

// warn prints a line.
func (s *Screen) warn(format string, args ...any) {
	s.print(fmt.Sprintf(format, args...) + "\n")
}

// printOutput prints lines of an app or of the runtime, and keeps them in the output log.
func (s *Screen) printOutput(lines string) {
	s.print(textenc.WithoutColor(lines))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.write(lines)
}

// print puts text, which ends with a line, above the status. An app may quote a job, so it is escaped.
func (s *Screen) print(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write(s.erase() + terminal.Text(text) + s.draw())
}

func (s *Screen) write(text string) { _, _ = io.WriteString(s.Out, text) } // a terminal that is gone ends nothing

// erase is what removes the live status from the terminal.
func (s *Screen) erase() string {
	if !s.Live || len(s.status) == 0 {
		return ""
	}
	return fmt.Sprintf("\x1b[%dA\r\x1b[J", len(s.status))
}

// draw is what shows it again.
func (s *Screen) draw() string {
	if !s.Live || len(s.status) == 0 {
		return ""
	}
	return strings.Join(s.status, "\n") + "\n"
}

// show shows the status of all flows.
func (s *Screen) show(statuses []Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Machine != nil {
		for _, status := range statuses {
			line, _ := json.Marshal(status)                           // numbers and strings cannot fail
			_, _ = s.Machine.Write(append(terminal.JSON(line), '\n')) // a reader that is gone ends nothing
		}
		return
	}
	for _, status := range statuses {
		s.printNotices(status)
	}
	if s.Quiet || s.Live {
		s.announce(statuses)
	}
	if s.Quiet {
		return
	}
	lines := make([]string, len(statuses))
	for i, status := range statuses {
		lines[i] = line(status)
		if s.Live {
			lines[i] = clip(lines[i], s.width())
		}
	}
	before := s.status
	if slices.Equal(lines, before) {
		return
	}
	if s.Live {
		text := s.erase()
		s.status = lines
		s.write(text + s.draw())
		return
	}
	s.status = lines
	for i, text := range lines {
		if i >= len(before) || before[i] != text {
			s.write(text + "\n")
		}
	}
}

// printNotices prints the problems that have begun. One that returns within a minute is not repeated.
func (s *Screen) printNotices(status Status) {
	if s.noticed == nil {
		s.noticed = map[string]time.Time{}
	}
	for _, p := range status.notices {
		if status.Time.Sub(s.noticed[status.Flow+"/"+p.Reason]) > time.Minute {
			s.write(s.erase() + "Flow " + status.Flow + ": " + textenc.Printable(p.Message()) + "\n" + s.draw())
		}
	}
	for _, p := range status.notices { // afterwards, because two problems can share a reason
		s.noticed[status.Flow+"/"+p.Reason] = status.Time
	}
}

// announce prints the whole line of a flow that has just failed, stalled, or lost its queue or its
// callback. A live line is cut before its cause, and a quiet screen has none.
func (s *Screen) announce(statuses []Status) {
	before := s.troubles
	s.troubles = map[string]string{}
	for _, status := range statuses {
		for _, source := range status.Sources {
			if name := status.Flow + "/" + source.Name; source.trouble() != "" {
				s.troubles[name] = source.Reason + source.warning.Reason
				if before[name] != s.troubles[name] {
					s.write(s.erase() + status.Flow + ": " + source.String() + "\n" + s.draw())
				}
			}
		}
		if status.Message == "" && status.Stall == "" && status.CallbackFailure == "" {
			continue
		}
		if s.troubles[status.Flow] = label(status); before[status.Flow] != label(status) {
			s.write(s.erase() + line(status) + "\n" + s.draw())
		}
	}
}

// label is the state of a flow in one word.
func label(s Status) string {
	if s.Stall != "" {
		return "stalled"
	}
	return strings.ToLower(s.State)
}

func (s *Screen) width() int {
	if s.Width != nil {
		if width := s.Width(); width > 0 {
			return width
		}
	}
	return 80
}

func clip(text string, width int) string {
	if runes := []rune(text); len(runes) > width {
		return string(runes[:max(width-1, 0)]) + "…"
	}
	return text
}

// line is the status of one flow for people.
func line(s Status) string {
	text := s.Flow + ": " + label(s)
	if len(s.SuspendedTasks) > 0 {
		text += " (suspended: " + textenc.Printable(strings.Join(s.SuspendedTasks, ", ")) + ")"
	}
	if s.Counted {
		text += ", " + counts(s)
	}
	parts := []string{text, textenc.Printable(cmp.Or(s.Message, s.progress)), textenc.Printable(s.Stall), textenc.Printable(s.CallbackFailure)}
	for _, source := range s.Sources {
		parts = append(parts, source.String())
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ": ")
}

func counts(s Status) string {
	text := fmt.Sprintf("%d waiting", s.Stored+s.InFlight-s.Running)
	if deferred := nonZero("%d scheduled", s.Scheduled) + nonZero("%d blocked", s.Blocked); deferred != "" {
		text += " (" + strings.TrimPrefix(deferred, ", ") + ")"
	}
	text += fmt.Sprintf(", %d running, %d succeeded%s, %d dead letters, %.0f jobs/s, %d of %d workers ready",
		s.Running, s.Confirmed, nonZero("%d cancelled", s.Cancelled), s.DeadLetters, s.JobsPerSecond, s.WorkersReady, s.Workers)
	text += nonZero("%d keys wait behind a dead letter", s.BlockedKeys) + nonZero("%d callbacks pending", s.PendingCallbacks)
	if s.Lost > 0 {
		text += fmt.Sprintf(", %d lost from earlier runs", s.Lost)
	}
	return text
}

// nonZero formats a count that most flows do not have, after a comma. It is empty for 0.
func nonZero[T int | int64 | uint64](format string, n T) string {
	if n == 0 {
		return ""
	}
	return ", " + fmt.Sprintf(format, n)
}

// maxLine is the longest line of an app that is kept together.
const maxLine = 16 << 10

// output is the output of one app, whole lines with its name before each.
type output struct {
	screen *Screen
	prefix string

	mu   sync.Mutex
	line []byte // what has no end yet
}

func (s *Screen) output(name string) *output { return &output{screen: s, prefix: "[" + name + "] "} }

// Write implements io.Writer. It never fails, for an app must not end for the sake of its output.
func (o *output) Write(data []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out strings.Builder
	for rest := data; len(rest) > 0; {
		text, after, whole := bytes.Cut(rest, []byte("\n"))
		o.line = append(o.line, text...)
		if whole || len(o.line) >= maxLine {
			out.WriteString(o.prefix + strings.TrimSuffix(string(o.line), "\r") + "\n")
			o.line = o.line[:0]
		}
		rest = after
	}
	if out.Len() > 0 {
		o.screen.printOutput(out.String())
	}
	return len(data), nil
}

// flush prints what has no end.
func (o *output) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.line) > 0 {
		o.screen.printOutput(o.prefix + string(o.line) + "\n")
		o.line = nil
	}
}

// Log is where the runtime logs to.
func (s *Screen) Log() io.Writer { return &output{screen: s} }
