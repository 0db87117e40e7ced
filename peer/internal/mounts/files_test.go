package mounts

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestAStalledDownloadHoldsUpNoHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var released atomic.Bool
		g := &grant{fenced: func() error { return nil }, yields: func() error { return lifecycle.ErrLeaving }}
		g.undo = append(g.undo, func() error { released.Store(true); return nil })
		content := g.lend(t.Context(), strings.NewReader("data"))
		defer content.Close()
		if time.Sleep(2 * look); !released.Load() {
			t.Error("the volume is still held")
		}
		if _, err := io.ReadAll(content); err != lifecycle.ErrLeaving {
			t.Errorf("the download ends with %v", err)
		}
	})
}
