package schedules

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the runtime's image has no zone files

	"github.com/robfig/cron/v3"
)

// cronFields has the number of values of each field, and the period in which they repeat.
var cronFields = []struct {
	values int
	period string
}{{60, "hour"}, {24, "day"}, {31, "month"}, {12, "year"}, {7, "week"}}

var (
	weekdays  = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	endsWith7 = regexp.MustCompile(`^(?:([0-7]|` + strings.Join(weekdays, "|") + `)-)?7(?:/([1-9]\d?))?$`)
)

func parseCron(expression, timeZone string) (*cron.SpecSchedule, error) {
	zone, err := time.LoadLocation(timeZone)
	if err != nil || timeZone == "Local" {
		return nil, fmt.Errorf("timeZone %q is not an IANA name such as Europe/Paris", timeZone)
	}
	if strings.Contains(expression, "TZ=") { // the library panics on some of these
		return nil, errors.New("cron names a time zone, which belongs in timeZone")
	}
	parsed, err := cron.ParseStandard(withSundayAs0(expression))
	if err != nil {
		return nil, fmt.Errorf("cron %q: %w", expression, err)
	}
	fields, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New("cron has a fixed period, which belongs in everySeconds")
	}
	if fields.Minute == 0 || fields.Next(time.Unix(0, 0).UTC()).IsZero() { // without a minute, Next would try each of five years
		return nil, fmt.Errorf("cron %q matches no date", expression)
	}
	fields.Location = zone
	return fields, nil
}

// withSundayAs0 lists the days of each range that ends with 7, which a crontab takes and the library refuses.
func withSundayAs0(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != len(cronFields) {
		return expression
	}
	var days []string
	for item := range strings.SplitSeq(fields[4], ",") {
		parts := endsWith7.FindStringSubmatch(strings.ToLower(item))
		if parts == nil {
			days = append(days, item)
			continue
		}
		first, err := strconv.Atoi(cmp.Or(parts[1], "7"))
		if err != nil {
			first = slices.Index(weekdays, parts[1])
		}
		step, _ := strconv.Atoi(cmp.Or(parts[2], "1")) // the pattern has checked it
		for day := first; day <= 7; day += step {
			days = append(days, weekdays[day%7])
		}
	}
	fields[4] = strings.Join(days, ",")
	return strings.Join(fields, " ")
}

// oversizedStep describes a step of a valid expression that exceeds its field, or returns "".
func oversizedStep(expression string) string {
	for i, field := range strings.Fields(expression) {
		for item := range strings.SplitSeq(field, ",") {
			_, text, _ := strings.Cut(item, "/")
			if step, _ := strconv.Atoi(text); step > cronFields[i].values {
				return fmt.Sprintf("cron counts the step %d from the start of each %s", step, cronFields[i].period)
			}
		}
	}
	return ""
}
