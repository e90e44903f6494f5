package cli

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/workpulling/workpulling/internal/base/timetext"
)

// durationFlag is a duration that may also be written in days or bare seconds.
type durationFlag struct{ value *time.Duration }

func durationVar(flags *pflag.FlagSet, value *time.Duration, name string, initial time.Duration, usage string) {
	*value = initial
	flags.Var(durationFlag{value}, name, usage)
}

func (d durationFlag) Type() string { return "duration" }

func (d durationFlag) String() string {
	if *d.value == 0 {
		return "0" // the help would show "0s" as a default
	}
	return d.value.String()
}

func (d durationFlag) Set(text string) (err error) {
	*d.value, err = timetext.Duration(text)
	return err
}

// ageFlag takes a time, or a duration before now, and keeps the duration.
type ageFlag struct{ durationFlag }

func (a ageFlag) Set(text string) (err error) {
	*a.value, err = timetext.Age(text, time.Now())
	return err
}

// pastTime takes the same, and keeps the time.
type pastTime struct{ at *time.Time }

func (p pastTime) Type() string   { return "time" }
func (p pastTime) String() string { return "" }

func (p pastTime) Set(text string) error {
	now := time.Now()
	age, err := timetext.Age(text, now)
	*p.at = now.Add(-age)
	return err
}
