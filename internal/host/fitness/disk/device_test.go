package disk

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// Each step is 5 s. w: writes complete; d: only discards do; x: a write waits; .: idle; z: idle for an hour.
func TestSlowIsNotDead(t *testing.T) {
	const works = "is frozen for a snapshot, or very busy"
	for _, tt := range []struct {
		why, steps, rotational, process string
		stuck                           bool
		excuse                          string
	}{
		{"dead", "wwxx", "1", "sh", true, ""},
		{"frozen", "ww..", "0", "sh", false, works},
		{"slow discards", "wddd", "0", "sh", false, works},
		{"one long discard", "wwxx", "0", "fstrim", true, "is being trimmed"},
		{"asleep", "wzxxxxxx", "1", "sh", true, "is spinning up"},
		{"asleep, with a write cache", "wzwxxx", "1", "sh", true, "is spinning up"},
		{"dead after it has woken", "wzwwwwxx", "1", "sh", true, ""},
		{"an SD card does not sleep", "wzxx", "0", "sh", true, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			root := fstest.MapFS{
				"sys/dev/block/8:1":        {Mode: fs.ModeSymlink, Data: []byte("../../sda/sda1")},
				"sys/sda/queue/rotational": {Data: []byte(tt.rotational)}, "proc/7/comm": {Data: []byte(tt.process)},
			}
			s := &devices{root: root, all: map[string]*device{}}
			s.add("/data", unix.Mkdev(8, 1))
			done := map[rune]int{}
			step := func(c rune) {
				waiting := map[rune]int{'w': 1, 'd': 1, 'x': 1}[c]
				done[c]++
				stat := fmt.Appendf(nil, "1 0 0 0 %d 0 0 0 %d 0 0 %d 0 0 0", done['w'], waiting, done['d'])
				root["sys/sda/sda1/stat"] = &fstest.MapFile{Data: stat}
				root["sys/sda/sda1/inflight"] = &fstest.MapFile{Data: fmt.Append(nil, 0, waiting)}
				time.Sleep(5 * time.Second)
			}
			var stuck []device
			for _, c := range tt.steps {
				step(c)
				if stuck, _ = s.look(); c == 'z' {
					time.Sleep(time.Hour)
				}
			}
			step(rune(tt.steps[len(tt.steps)-1]))
			if excuse := s.excuse(); len(stuck) > 0 != tt.stuck || excuse != tt.excuse {
				t.Errorf("%s: %d stuck, excuse %q", tt.why, len(stuck), excuse)
			}
		})
	}
}
