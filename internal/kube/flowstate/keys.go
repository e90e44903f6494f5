package flowstate

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/base/shell"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func (f Flow) failingKeys(s *protocolv1.FlowStats) Problem {
	n, key := s.GetJobs().GetFailingKeys(), s.GetTroubledKeys().GetFailing()
	if n == 0 {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonKeysFailing,
		fmt.Sprintf("the jobs of %s keep failing, and get only part of the slots until one succeeds: %s", someKeys(n, key), s.GetKeyFailure()),
		f.retryOrCancel(keyFlag(key))).about(Subject{Key: key}).listing("retrying")
}

func (f Flow) hungKey(s *protocolv1.FlowStats) Problem {
	key, worker := s.GetTroubledKeys().GetHung(), s.GetTroubledKeys().GetHungWorker()
	if worker == "" {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonKeysFailing,
		fmt.Sprintf("a handler on %s is past its timeout, and can hold up the jobs of %s until it answers or its app restarts", worker, someKeys(1, key)),
		"find them with "+f.listJobs(key, "unfinished")+", and restart that worker or change its pool's spec.handler.hangPolicy").
		about(Subject{Key: key, Worker: worker}).listing("stored")
}

func (f Flow) fullKeys(s *protocolv1.FlowStats) Problem {
	n, key := s.GetJobs().GetFullKeys(), s.GetTroubledKeys().GetFull()
	if n == 0 {
		return Problem{}
	}
	return Warning(v1alpha1.ReasonKeysFull, "the jobs of "+someKeys(n, key)+" have reached spec.keys.maxJobs, so further ones are refused",
		"find them with "+f.listJobs(key, "unfinished")+" and let them finish or cancel them, or raise the limit").about(Subject{Key: key}).listing("stored")
}

// BlockedKeys says that strictly ordered jobs wait behind dead letters.
func (f Flow) BlockedKeys(s *protocolv1.FlowStats) Problem {
	n, key := s.GetJobs().GetBlockedKeys(), s.GetTroubledKeys().GetBlocked()
	if n == 0 {
		return Problem{}
	}
	list := f.ListDeadLetters()
	if key != "" {
		list = f.listJobs(key, "dead-lettered")
	}
	return Warning(v1alpha1.ReasonKeysBlocked, "the jobs of "+someKeys(n, key)+" wait behind a dead letter",
		"find it with "+list+" and redrive or drop it, or set spec.keys.deadLetterPolicy to Skip").about(Subject{Key: key}).listing("dead-lettered")
}

// someKeys describes n keys by one of them, if its name is known. It then leaves n out, because every
// change of the text is a status write.
func someKeys(n int64, key string) string {
	if key == "" {
		return Count(n, "key", "keys")
	}
	text := "key " + quote(key)
	if n > 1 {
		text += " and others"
	}
	return text
}

// quote quotes a user's text. It escapes backquotes too, because they mark commands.
func quote(text string) string { return strings.ReplaceAll(strconv.Quote(text), "`", `\x60`) }

// listJobs returns the command that lists the jobs in a state, of one key unless that is empty.
func (f Flow) listJobs(key, state string) string {
	return f.Command("workpulling jobs list " + f.Name + " --state " + state + keyFlag(key))
}

func keyFlag(key string) string {
	if key == "" {
		return ""
	}
	return " --key " + argument(key, "KEY")
}

// jobCommand returns the command that applies a verb to one job.
func (f Flow) jobCommand(verb, id string) string {
	if strings.HasPrefix(id, "-") { // it would be read as a flag
		id = ""
	}
	return f.Command("workpulling jobs " + verb + " " + f.Name + " " + argument(id, "ID"))
}

// argument quotes a user's text for a shell, or returns the placeholder if that is not safe.
func argument(text, placeholder string) string {
	// Shells differ in what a backslash means between single quotes.
	unquotable := func(r rune) bool { return r == '`' || r == '\\' || !strconv.IsPrint(r) }
	if text == "" || strings.ContainsFunc(text, unquotable) {
		return placeholder
	}
	return shell.Quote(text)
}
