// Package proctree finds and ends the descendants of a command, without privileges or cgroups.
//
// A process belongs to a command's tree if it is in the command's process group, has the command's
// mark, was found in the tree before, or is a child of such a process. Only Linux has marks.
// Without one, a process is missed if it has both left the group and lost its parent.
package proctree

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/base/posix"
)

// Only a parent can wait for a process, so the process table is polled at growing intervals.
const (
	firstPoll = 2 * time.Millisecond
	lastPoll  = 250 * time.Millisecond
)

// Scope selects processes of a tree.
type Scope int

const (
	// Group is the command's process group.
	Group Scope = iota
	// All is the command and all of its descendants.
	All
)

// process is a running process. Zombies are not listed.
type process struct {
	identity
	parent, group int
	name          string
	mark          uint64
}

// identity tells a process from a later one with the same pid.
type identity struct {
	pid     int
	started int64
}

func (p process) String() string { return fmt.Sprintf("%s (pid %d)", p.name, p.pid) }

func (p process) signal(signal syscall.Signal) error {
	found, err := os.FindProcess(p.pid)
	if err != nil {
		return err
	}
	defer func() { _ = found.Release() }()
	return found.Signal(signal)
}

// Tree is a command and its descendants. It is not safe for concurrent use.
type Tree struct {
	// Group is the command's process group.
	Group int
	// Mark is a number that the command's descendants inherit, or 0.
	Mark uint64

	groupEnded bool // its number may since have gone to another group
	known      map[identity]bool
}

// Start starts a command with a process group and, if possible, a mark of its own.
func Start(command *exec.Cmd) (*Tree, error) {
	command.SysProcAttr = posix.NewGroup()
	mark, unmark := markChildren()
	defer unmark()
	if err := command.Start(); err != nil {
		return nil, err
	}
	return &Tree{Group: command.Process.Pid, Mark: mark}, nil
}

// Terminate sends SIGTERM to the tree's processes, and returns their names. Parents come first, so
// that a script does not continue with its next step when its tool ends.
func (t *Tree) Terminate() (names []string) {
	members, _ := t.members(All) // Kill reports the errors
	t.signalGroup(syscall.SIGTERM)
	for _, p := range members {
		if !t.inGroup(p) {
			_ = p.signal(syscall.SIGTERM)
		}
		names = append(names, p.String())
	}
	return names
}

// Wait returns when no process of the scope is running, or when ctx ends.
func (t *Tree) Wait(ctx context.Context, scope Scope) {
	delays := backoff.Exponential{Initial: firstPoll, Max: lastPoll}
	for ctx.Err() == nil {
		if members, _ := t.members(scope); len(members) == 0 { // Kill reports the error
			return
		}
		delays.Wait(ctx)
	}
}

// Kill sends SIGKILL to the processes of the scope, waits until they have ended, and returns their
// names. An error means that others may still be running.
func (t *Tree) Kill(scope Scope) (killed []string, err error) {
	seen := map[identity]bool{}
	delays := backoff.Exponential{Initial: firstPoll, Max: lastPoll}
	for {
		members, err := t.members(scope)
		t.signalGroup(syscall.SIGKILL)
		dying := false
		for _, p := range members {
			if failure := p.signal(syscall.SIGKILL); failure != nil && !errors.Is(failure, os.ErrProcessDone) {
				err = fmt.Errorf("killing %v: %w", p, failure)
				continue
			}
			dying = true
			if !seen[p.identity] {
				seen[p.identity] = true
				killed = append(killed, p.String())
			}
		}
		if !dying {
			return killed, err
		}
		<-time.After(delays.Next())
	}
}

func (t *Tree) signalGroup(signal syscall.Signal) {
	if !t.groupEnded {
		t.groupEnded = errors.Is(posix.SignalGroup(t.Group, signal), syscall.ESRCH)
	}
}

func (t *Tree) inGroup(p process) bool { return !t.groupEnded && p.group == t.Group }

// members returns the running processes of the scope.
func (t *Tree) members(scope Scope) ([]process, error) {
	t.signalGroup(0)
	if scope == Group && t.groupEnded {
		return nil, nil // most commands leave nothing behind, and need no listing
	}
	table, err := sharedList()
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	if scope == Group {
		return slices.DeleteFunc(table, func(p process) bool { return !t.inGroup(p) }), nil
	}
	return t.selectFrom(table), nil
}

// selectFrom returns the tree's processes, each before its children, and remembers them.
func (t *Tree) selectFrom(table []process) (members []process) {
	listed, children := map[int]bool{}, map[int][]process{}
	for _, p := range table {
		listed[p.pid] = true
		children[p.parent] = append(children[p.parent], p)
	}
	known := map[identity]bool{}
	var visit func(p process, belongs bool)
	visit = func(p process, belongs bool) {
		marked := t.Mark != 0 && p.mark == t.Mark
		belongs = belongs || marked || t.inGroup(p) || t.known[p.identity]
		if belongs {
			members = append(members, p)
			known[p.identity] = true
		}
		for _, child := range children[p.pid] {
			visit(child, belongs)
		}
	}
	for _, p := range table {
		if !listed[p.parent] {
			visit(p, false)
		}
	}
	t.known = known
	return members
}
