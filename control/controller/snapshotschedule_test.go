package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestParseRules(t *testing.T) {
	for text, want := range map[string]string{
		"1h keep 24, 1d keep 7": fmt.Sprint([]rule{{time.Hour, 24}, {24 * time.Hour, 7}}),
		" 30m  keep 2 ":         fmt.Sprint([]rule{{30 * time.Minute, 2}}),
		"1w keep 500":           fmt.Sprint([]rule{{7 * 24 * time.Hour, 500}}),
		"":                      "is not like",
		"hourly":                "is not like",
		"1h keep 24,":           "is not like",
		"1h hold 24":            "is not like",
		"1s keep 2":             "is not a period",
		"1m keep 2":             "is not a period",
		"-1h keep 2":            "is not a period",
		"h keep 2":              "is not a period",
		"9999999w keep 2":       "is not a period",
		"999999d keep 2":        "is not a period",
		"1h keep 0":             "is not a number",
		"1h keep 501":           "is not a number",
		"1h keep all":           "is not a number",
	} {
		rules, err := parseRules(text)
		if got := fmt.Sprint(rules, err); !strings.Contains(got, want) || (err == nil) != strings.HasPrefix(want, "[") {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestScheduled(t *testing.T) {
	const hourly, both = "1h keep 3", "1h keep 3, 1d keep 2"
	for _, tt := range []struct {
		why, rules, have string // days and times of December 2026; one with "?" is not ready
		now              string
		another          bool
		remove           string
	}{
		{"the first", hourly, "", "20 10:17", true, ""},
		{"this hour has one", hourly, "20 10:17", "20 10:59", false, ""},
		{"the next hour has none", hourly, "20 10:17", "20 11:00", true, ""},
		{"too many", hourly, "20 07:00,20 08:00,20 09:00,20 10:00,20 11:00", "20 11:30", false, "20 07:00,20 08:00"},
		{"more than one in an hour", hourly, "20 10:00,20 10:10,20 10:20", "20 10:30", false, "20 10:10,20 10:20"},
		{"a cluster that was off for weeks makes one, and keeps what it has", hourly, "01 08:00,01 09:00,01 10:00", "28 12:00", true, ""},
		{"days are kept beside hours", both, "18 00:00,19 00:00,19 22:00,19 23:00,20 00:00,20 01:00", "20 01:30", false, "18 00:00,19 22:00"},
		{"a day without its first hour", both, "19 13:00,19 14:00,20 09:00,20 10:00,20 11:00", "20 11:30", false, "19 14:00"},
		{"one that is not ready replaces none, and is waited for", hourly, "20 07:00,20 08:00,20 09:00,20 10:00?", "20 12:00", false, ""},
		{"the clock was ahead: those of the future are no reason for anything", hourly, "20 09:00,25 08:00,25 09:00,25 10:00,25 11:00", "20 10:00", true, ""},
		{"the clock is behind: nothing is old", hourly, "20 07:00,20 08:00,20 09:00,20 10:00", "01 00:00", true, ""},
		{"the clock was behind for some hours", hourly, "01 00:00,01 01:00,20 08:00,20 09:00,20 10:00", "20 10:30", false, "01 00:00,01 01:00"},
	} {
		at := func(text string) time.Time {
			when, err := time.Parse("2006-01 02 15:04", "2026-12 "+text)
			if err != nil {
				t.Fatal(err)
			}
			return when
		}
		rules, err := parseRules(tt.rules)
		if err != nil {
			t.Fatal(err)
		}
		var have []taken
		for _, text := range strings.FieldsFunc(tt.have, func(c rune) bool { return c == ',' }) {
			name, waits := strings.CutSuffix(text, "?")
			have = append(have, taken{name, at(name), !waits})
		}
		slices.Reverse(have)
		another, remove := scheduled(rules, have, at(tt.now))
		if got := strings.Join(remove, ","); another != tt.another || got != tt.remove {
			t.Errorf("%s: another %t, remove %q; want %t, %q", tt.why, another, got, tt.another, tt.remove)
		}
	}

	// A year, hour by hour: what is kept of each day stays until its turn.
	rules, now := []rule{{time.Hour, 24}, {24 * time.Hour, 7}}, time.Date(2026, 1, 1, 0, 20, 0, 0, time.UTC)
	var have []taken
	for range 24 * 365 {
		another, remove := scheduled(rules, have, now)
		if another {
			have = append(have, taken{now.String(), now, true})
		}
		have = slices.DeleteFunc(have, func(s taken) bool { return slices.Contains(remove, s.name) })
		now = now.Add(time.Hour)
	}
	if oldest := now.Sub(have[0].at); len(have) < 30 || len(have) > 32 || oldest < 6*24*time.Hour || oldest > 8*24*time.Hour {
		t.Errorf("after a year there are %d, the oldest %v old", len(have), oldest)
	}
}

func TestScheduleIsBounded(t *testing.T) {
	if rules, err := parseRules(strings.Repeat("1h keep 500,", 20000) + "1d keep 1"); err == nil || len(err.Error()) > 200 {
		t.Errorf("%d rules, %.300v", len(rules), err)
	}
}
