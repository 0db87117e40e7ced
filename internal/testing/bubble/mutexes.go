package bubble

import (
	"errors"
	"slices"
	_ "unsafe" // for go:linkname
)

// The runtime's tables of why a goroutine waits. They are longer than this; the reasons that matter come early.
//
//go:linkname waitReasons runtime.waitReasonStrings
var waitReasons [32]string

//go:linkname countsAsIdle runtime.isIdleInSynctest
var countsAsIdle [32]bool

// idleOnMutexes lets virtual time pass while a goroutine waits for a mutex.
//
// Package synctest stops the clock then, because a goroutine outside of its bubble might hold the mutex. Here there is
// none. But net/http and crypto/tls hold mutexes while they wait for the network, so with a cut cable and a second
// caller the clock would stand still for good. The linker needs -checklinkname=0 for this.
func idleOnMutexes() error {
	for _, reason := range []string{"sync.Mutex.Lock", "sync.RWMutex.RLock", "sync.RWMutex.Lock"} {
		i := slices.Index(waitReasons[:], reason)
		if i < 0 {
			return errors.New("this version of Go has no wait reason " + reason + ": adapt internal/testing/bubble/mutexes.go to its runtime")
		}
		countsAsIdle[i] = true
	}
	return nil
}
