package apiserver

import (
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A user floods, with requests that never end.
func TestBackpressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackpressure()
		b.working.free, b.working.share = 4, 2
		var calm atomic.Bool
		b.congested = func() bool { return !calm.Load() }
		var flood sync.WaitGroup
		var admitted, refused atomic.Int32
		for range backlogLength + 3 {
			flood.Go(func() {
				done, ok := b.admit(&http.Request{}, "flood")
				if !ok {
					refused.Add(1)
					return
				}
				defer done()
				admitted.Add(1)
				time.Sleep(time.Hour)
			})
		}
		for _, want := range []int32{2, 4, 6} {
			if synctest.Wait(); admitted.Load() != want || refused.Load() != 1 {
				t.Errorf("%d are admitted and %d refused, want %d and 1", admitted.Load(), refused.Load(), want)
			}
			time.Sleep(mostWork)
		}
		for _, r := range []struct {
			flow string
			body int64
		}{{"bob", 0}, {"bob", 0}, {"bob", smallBody}, {"flood", smallBody + 1}, {"flood", -1}} {
			came := time.Now()
			done, ok := b.admit(&http.Request{ContentLength: r.body}, r.flow)
			if !ok || time.Since(came) > 0 {
				t.Fatalf("%+v waits %s for the flood; admitted: %t", r, time.Since(came), ok)
			}
			done()
		}
		synctest.Wait()
		calm.Store(true)
		time.Sleep(10 * leastWork)
		if synctest.Wait(); admitted.Load() != 8+10*2 {
			t.Errorf("with idle processors %d are admitted, want 28", admitted.Load())
		}
		if time.Sleep(backlogTime); admitted.Load()+refused.Load() != backlogLength+3 {
			t.Errorf("some still wait: %d are admitted and %d refused", admitted.Load(), refused.Load())
		}
		if flood.Wait(); b.working.free != 4 || len(b.working.running) > 0 {
			t.Errorf("left over: %+v", b.working)
		}
	})
}

func TestCongestionIsSeen(t *testing.T) {
	var end atomic.Bool
	defer end.Store(true)
	for range 10 * runtime.GOMAXPROCS(0) {
		go func() {
			for !end.Load() {
				runtime.Gosched()
			}
		}()
	}
	if !congested() {
		t.Error("ten goroutines for each processor are no congestion")
	}
}
