package window

import (
	"strings"
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	for _, c := range []struct{ window, at, next string }{ // 26 December 2026 is a Saturday
		{"", "2026-12-26 12:00", "2026-12-26 12:00"},
		{"always", "2026-12-26 12:00", "2026-12-26 12:00"},
		{"02:00-05:00", "2026-12-26 02:00", "2026-12-26 02:00"},
		{"2:00-5:00", "2026-12-26 05:00", "2026-12-27 02:00"},
		{"Fri 22:00-02:00", "2026-12-26 01:59", "2026-12-26 01:59"},
		{"friday 22:00-02:00", "2026-12-26 02:00", "2027-01-01 22:00"},
		{"Fri-Mon 00:00-24:00", "2026-12-28 23:59", "2026-12-28 23:59"},
		{"Fri-Mon 00:00-24:00", "2026-12-29 00:00", "2027-01-01 00:00"},
		{"Mon, Wed 03:00-04:00; Sun 10:00-11:00", "2026-12-26 12:00", "2026-12-27 10:00"},
		{"Sun 02:00-05:00 Europe/Berlin", "2026-12-26 12:00", "2026-12-27 01:00"},
		{"Sun 02:00-05:00 Pacific/Auckland", "2026-12-26 13:30", "2026-12-26 13:30"},
		{"Sun 02:00-05:00 Europe/Berlin", "2027-03-28 00:00", "2027-03-28 01:00"}, // 02:00 is skipped
		{"Sun 02:00-03:00 Europe/Berlin", "2027-03-28 00:00", "2027-04-04 00:00"},
	} {
		w, err := Parse(c.window)
		if err != nil {
			t.Fatal(err)
		}
		const layout = "2006-01-02 15:04"
		at, _ := time.Parse(layout, c.at)
		if got := w.Next(at).UTC().Format(layout); got != c.next || w.Open(at) != (c.at == c.next) {
			t.Errorf("%q at %s: next %s, open %v; want %s", c.window, c.at, got, w.Open(at), c.next)
		}
	}
}

func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"Sat":                      "no times",
		"02:00-05:00;":             "no times",
		"Sa 02:00-05:00":           "not a day",
		"Sat Sun 02:00-05:00":      "more than",
		"02:00":                    "not two times",
		"02:00-25:00":              "not two times",
		"24:00-02:00":              "not two times",
		"02:00-02:00":              "ends when it begins",
		"02:00-05:00 Europe/Bonn":  "not a time zone",
		"02:00-05:00 Local":        "not a time zone",
		"02:00-05:00 ../../passwd": "not a time zone",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
