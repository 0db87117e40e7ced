package main

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/volume/operation"
)

// meterScreen takes a verb's lines and its meter's.
type meterScreen struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *meterScreen) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func TestMeterGoesOnWithWhatIsLeftAfterALine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		screen := &meterScreen{}
		m := &meter{errOut: screen}
		file := m.watch("file", 40<<10, io.NopCloser(strings.NewReader(strings.Repeat("x", 40<<10))))
		for range 2 {
			if _, err := io.CopyN(io.Discard, file, 10<<10); err != nil {
				t.Fatal(err)
			}
			time.Sleep(6 * time.Second)
			fmt.Fprintln(m.around(screen), "a line")
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
		want := `file: 10KiB of 40KiB (25%), 2KiB/s, 15s left
file: 10KiB in 6s, 1.667KiB/s
a line
file: 10KiB of 30KiB (33%), 2KiB/s, 10s left
file: 10KiB in 6s, 1.667KiB/s
a line
`
		if got := screen.text.String(); got != want {
			t.Errorf("got\n%s", got)
		}
	})
}

func TestAnOperationShowsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		screen, c := &meterScreen{}, &cobra.Command{}
		c.SetErr(screen)
		f := newFollower(c, "1")
		for second := range int64(7) {
			f.show(operation.Status{Reading: &operation.Progress{Label: "shop/data", Bytes: min(second+1, 5) << 20, Total: 20 << 20}})
			time.Sleep(time.Second)
		}
		f.progress.end()
		if got := screen.text.String(); !strings.HasPrefix(got, "shop/data: 5MiB of 20MiB (25%), 1MiB/s, 15s left\n") {
			t.Errorf("got\n%s", got)
		}
	})
}
