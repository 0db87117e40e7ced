package mounts

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

func TestAHungPathIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var paths hostPaths
		back, calls := make(chan struct{}), make(chan string, 3)
		probe := func(path string) { calls <- path; <-back }
		for range 2 {
			if err := paths.await(t.Context(), "/mnt/nas", probe); !strings.Contains(fmt.Sprint(err), "/mnt/nas does not answer") || len(calls) != 1 {
				t.Errorf("%d calls hang: %v", len(calls), err)
			}
		}
		close(back)
		if err := paths.await(t.Context(), "/mnt/nas", probe); err != nil {
			t.Error(err)
		}
	})
}
