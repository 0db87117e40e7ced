package bubble

import (
	"bytes"
	"sync"
	"testing"
	"time"
)

func TestTimePassesWhileAMutexIsAwaited(t *testing.T) {
	Run(t, func(t *testing.T) {
		var mu sync.RWMutex
		began := time.Now()
		for _, lock := range []sync.Locker{&mu, mu.RLocker()} {
			mu.Lock()
			time.AfterFunc(time.Hour, mu.Unlock)
			lock.Lock()
			took := time.Since(began)
			lock.Unlock()
			if began = time.Now(); took != time.Hour {
				t.Errorf("the wait took %s", took)
			}
		}
		go func() { select {} }() // which is no failure
	})
}

func TestAFailureComesOut(t *testing.T) {
	if Inside() {
		Enter(t, func(t *testing.T) { t.Fatal("as planned") })
	} else if output, err := Command(t).CombinedOutput(); err == nil || !bytes.Contains(output, []byte("as planned")) {
		t.Errorf("got %v:\n%s", err, output)
	}
}
