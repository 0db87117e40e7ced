package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/volume/inventory"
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

func TestMoveShowsWhatIsSentToItsPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		screen, start := &meterScreen{}, time.Now()
		list := func(context.Context) ([]admin.Volume, error) {
			sent := min(int64(time.Since(start).Seconds()), 5) << 20
			return []admin.Volume{
				{Claim: "shop/cache", Transfers: []inventory.Transfer{{Peer: "h2", Sent: 1}}},
				{Claim: "shop/data", Transfers: []inventory.Transfer{{Peer: "h3", Sent: 1}, {Peer: "h2", Sent: sent, Total: 20 << 20}}},
			}, nil
		}
		stop := watchTransfers(t.Context(), list, []string{"shop/data"}, "h2", &meter{errOut: screen})
		time.Sleep(7500 * time.Millisecond)
		stop()
		if got := screen.text.String(); !strings.HasPrefix(got, "shop/data: 5MiB of 20MiB (25%), 1MiB/s, 15s left\n") {
			t.Errorf("got\n%s", got)
		}
	})
}
