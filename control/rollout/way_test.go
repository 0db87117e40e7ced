package rollout

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParseWay(t *testing.T) {
	for value, want := range map[string][]Step{
		"":                           nil,
		"canary 5% 10m, 25% 10m,50%": {{5, 5, 10 * time.Minute}, {25, 25, 10 * time.Minute}, {50, 50, 0}},
		" canary\n 1%,\t100% 1h30m ": {{1, 1, 0}, {100, 100, 90 * time.Minute}},
		"blue-green":                 {{100, 100, 10 * time.Minute}},
		"blue-green 1d":              {{100, 100, 24 * time.Hour}},
		"blue-green 1h":              {{100, 100, time.Hour}},
	} {
		w, err := ParseWay(map[string]string{UpdateAnnotation: value})
		if err != nil || !reflect.DeepEqual(w.Steps, want) || w.Undo != (value != "") {
			t.Errorf("%q: %+v, %v", value, w, err)
		}
	}
	for value, want := range map[string]string{
		"canery 5%":            `column 1: "canery" is not an update strategy`,
		"canary":               "column 7: a step is missing",
		"canary 5% 10m,":       "column 15: a step is missing",
		"canary 5 10m":         `column 8: "5" is not a percentage`,
		"canary 0%":            `column 8: "0%" is not a percentage`,
		"canary 101%":          "not a percentage",
		"canary 5% 10":         `column 11: "10" is not a duration`,
		"canary 5% -1m":        "not a duration",
		"canary 5% 10m 25%":    `column 15: "25%": a comma is missing`,
		"canary 25% 1m, 5% 1m": "column 16: 5% is not more than the step before",
		"blue-green 5%":        "column 12",
		"blue-green 5m, 10m":   "column 14",
		"ünï":                  "column 1",
	} {
		if _, err := ParseWay(map[string]string{UpdateAnnotation: value}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", value, err, want)
		}
	}
	if w, err := ParseWay(map[string]string{UndoAnnotation: "auto"}); err != nil || !w.Undo || len(w.Steps) > 0 {
		t.Errorf("undo alone: %+v, %v", w, err)
	}
	if _, err := ParseWay(map[string]string{UndoAnnotation: "yes"}); err == nil {
		t.Error("undo: yes was accepted")
	}
}

func TestAnnotationsHaveABound(t *testing.T) {
	longest := "canary 1% 100h30m30.5s"
	for percent := 2; percent <= 100; percent++ {
		longest += fmt.Sprintf(",\n    %d%% 100h30m30.5s", percent)
	}
	if w, err := ParseWay(map[string]string{UpdateAnnotation: longest}); err != nil || len(w.Steps) != 100 {
		t.Errorf("all steps that there can be: %d, %v", len(w.Steps), err)
	}
	for _, key := range []string{UpdateAnnotation, UndoAnnotation} {
		annotations := map[string]string{key: strings.Repeat("x", 100_000)}
		var err error
		if n := testing.AllocsPerRun(1, func() { _, err = ParseWay(annotations) }); n > 20 || err == nil || len(err.Error()) > 100 {
			t.Errorf("100 KB of %s: %v allocations, %.200v", key, n, err)
		}
	}
}
