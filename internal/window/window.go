// Package window reads maintenance windows: the times of the week at which an update may begin.
package window

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Window is a set of weekly periods. The zero value is always open.
type Window struct{ periods []period }

// period begins on each of its days. It ends on the next day if to is not after from.
type period struct {
	days     [7]bool
	from, to int // minutes after midnight
	zone     *time.Location
}

const minutesADay = 24 * 60

// Parse reads periods with semicolons between them. A period is "[DAYS] HH:MM-HH:MM [ZONE]", such as
// "Mon-Fri,Sun 22:00-02:00 Europe/Berlin". Without days it is daily, and without a zone in UTC: peers' own zones may
// differ. Empty text and "always" are always open.
func Parse(text string) (Window, error) {
	if text = strings.TrimSpace(text); text == "" || strings.EqualFold(text, "always") {
		return Window{}, nil
	}
	var w Window
	for part := range strings.SplitSeq(text, ";") {
		p, err := parsePeriod(strings.Fields(strings.ReplaceAll(part, ", ", ",")))
		if err != nil {
			return Window{}, fmt.Errorf("window %q: %w; write it as \"Sat,Sun 02:00-05:00 Europe/Berlin\"", text, err)
		}
		w.periods = append(w.periods, p)
	}
	return w, nil
}

func parsePeriod(words []string) (p period, err error) {
	at := slices.IndexFunc(words, func(word string) bool { return strings.Contains(word, ":") })
	if at < 0 {
		return p, errors.New("it has no times")
	}
	if at > 1 || len(words) > at+2 {
		return p, errors.New("it has more than days, times and a zone")
	}
	days, zone := "Mon-Sun", "UTC"
	if at == 1 {
		days = words[0]
	}
	if len(words) == at+2 {
		zone = words[at+1]
	}
	if p.days, err = parseDays(days); err != nil {
		return p, err
	}
	if p.from, p.to, err = parseTimes(words[at]); err != nil {
		return p, err
	}
	if p.zone, err = time.LoadLocation(zone); err != nil || zone == "Local" {
		return p, fmt.Errorf("%q is not a time zone that this machine knows (they are in the package tzdata)", zone)
	}
	return p, nil
}

func parseDays(text string) (days [7]bool, _ error) {
	for span := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(span, "-")
		if !isRange {
			last = first
		}
		from, to := weekday(first), weekday(last)
		if from < 0 || to < 0 {
			return days, fmt.Errorf("%q is not a day or range of days", span)
		}
		for days[from] = true; from != to; days[from] = true {
			from = (from + 1) % 7
		}
	}
	return days, nil
}

// weekday is -1 for what is no day's English name, whole or in three letters.
func weekday(name string) time.Weekday {
	for day := time.Sunday; day <= time.Saturday; day++ {
		if strings.EqualFold(name, day.String()) || strings.EqualFold(name, day.String()[:3]) {
			return day
		}
	}
	return -1
}

func parseTimes(text string) (from, to int, _ error) {
	first, last, _ := strings.Cut(text, "-")
	from, to = minutes(first), minutes(last)
	switch {
	case from < 0 || to < 0 || from == minutesADay:
		return 0, 0, fmt.Errorf("%q is not two times of the day", text)
	case from == to:
		return 0, 0, fmt.Errorf("%q ends when it begins (a whole day is 00:00-24:00)", text)
	}
	return from, to, nil
}

// minutes is -1 for what is no time of the day.
func minutes(text string) int {
	if text == "24:00" {
		return minutesADay
	}
	t, err := time.Parse("15:04", text)
	if err != nil {
		return -1
	}
	return t.Hour()*60 + t.Minute()
}

// Open reports whether t is in the window.
func (w Window) Open(t time.Time) bool { return w.Next(t).Equal(t) }

// Next is the first moment from t on at which the window is open.
func (w Window) Next(t time.Time) time.Time {
	next := t
	for i, p := range w.periods {
		if n := p.next(t); i == 0 || n.Before(next) {
			next = n
		}
	}
	return next
}

// next goes by the clock on the wall, so a period in the hour that daylight saving time skips may not open that night.
func (p period) next(t time.Time) time.Time {
	year, month, today := t.In(p.zone).Date()
	for day := today - 1; ; day++ {
		if !p.days[time.Date(year, month, day, 12, 0, 0, 0, p.zone).Weekday()] {
			continue
		}
		to := p.to
		if to < p.from {
			to += minutesADay
		}
		begin := time.Date(year, month, day, 0, p.from, 0, 0, p.zone)
		end := time.Date(year, month, day, 0, to, 0, 0, p.zone)
		switch {
		case !t.Before(end) || !begin.Before(end):
		case t.Before(begin):
			return begin
		default:
			return t
		}
	}
}
