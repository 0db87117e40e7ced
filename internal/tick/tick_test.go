package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsMeet(t *testing.T) {
	const period = 2 * time.Second
	for offset := time.Duration(0); offset < period; offset += 130 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			origin := time.Now()
			time.Sleep(offset)
			for range 2 {
				pause := Next(period)
				if time.Sleep(pause); pause < period/2 || pause > period {
					t.Errorf("from %v: a pause of %v", offset, pause)
				}
			}
			if late := time.Since(origin) % period; late != 0 {
				t.Errorf("from %v: wakes %v after the others", offset, late)
			}
		})
	}
}
