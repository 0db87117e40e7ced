// Package duration parses lengths of time as users write them, so that flags, settings and annotations take the same.
package duration

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

var weeksAndDays = regexp.MustCompile(`^(?:([0-9.]+)w)?(?:([0-9.]+)d)?(.*)$`)

// Parse reads what [time.ParseDuration] reads, after optional weeks and days: 2w, 1d, 1d12h, 1.5d, 90m, 0.
// A day is 24 hours. A negative duration is an error.
func Parse(text string) (time.Duration, error) {
	bad := fmt.Errorf("%q is not a duration such as 30d, 12h or 1h30m", text)
	parts := weeksAndDays.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil || parts[0] == "" {
		return 0, bad
	}
	var sum time.Duration
	for i, unit := range []struct {
		suffix string
		times  time.Duration
	}{{"h", 7 * 24}, {"h", 24}, {"", 1}} {
		if parts[i+1] == "" {
			continue
		}
		d, err := time.ParseDuration(parts[i+1] + unit.suffix)
		if err != nil || d < 0 || d > (math.MaxInt64-sum)/unit.times {
			return 0, bad
		}
		sum += d * unit.times
	}
	return sum, nil
}
