package main

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedWarningsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := newLog(&out, slog.LevelInfo)
		for i := range 100 {
			log.With("n", i).Warn("refused")
		}
		log.Warn("other")
		time.Sleep(2 * time.Minute)
		log.Warn("refused")
		if text := out.String(); strings.Count(text, "msg=refused") != 31 || strings.Count(text, "more=") != 1 || !strings.Contains(text, "other") {
			t.Error(text)
		}
	})
}
