package podman

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// orphans are processes that commands, and OCI runtimes that were killed, have left to this one,
// their nearest ancestor that takes them. Once they have ended somebody has to ask how: until then a
// container cannot end in which one of them was.
type orphans struct {
	mu       sync.Mutex
	until    time.Time    // how long they are looked for
	watching bool         // somebody does
	ended    map[int]bool // those that had ended at the last look, by pid
}

const (
	// lookEvery is also how long a child of this process may have ended, and nobody asked, before it
	// is taken for an orphan. Who has started it himself waits for it.
	lookEvery = 5 * time.Second
	// lookFor is how long orphans are looked for after the last command, and the last stop of a container.
	lookFor = 2 * time.Minute
)

// watch has orphans looked for from now on for a while. It does not block.
func (o *orphans) watch() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.until = time.Now().Add(lookFor)
	if !o.watching {
		o.watching = true
		time.AfterFunc(lookEvery, o.look)
	}
}

// look asks for those that had ended when it looked before.
func (o *orphans) look() {
	o.mu.Lock()
	defer o.mu.Unlock()
	ended := map[int]bool{}
	for _, pid := range endedChildren() {
		if o.ended[pid] {
			_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) // an error: somebody else has
		} else {
			ended[pid] = true
		}
	}
	o.ended = ended
	if o.watching = time.Now().Before(o.until); o.watching {
		time.AfterFunc(lookEvery, o.look)
	}
}

// endedChildren are this process's that nobody has waited for yet.
func endedChildren() (ended []int) {
	var one unix.Siginfo
	err := unix.Waitid(unix.P_ALL, 0, &one, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	if err == nil && one.Signo == 0 || errors.Is(err, unix.ECHILD) {
		return nil // as a rule; reading the lists takes a millisecond
	}
	lists, err := filepath.Glob("/proc/self/task/*/children")
	if err != nil {
		panic(err) // the pattern is bad
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			continue // the thread has gone, and left its children to another
		}
		for field := range bytes.FieldsSeq(text) {
			pid, err := strconv.Atoi(string(field))
			if err != nil {
				continue
			}
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			if _, state, ok := bytes.Cut(stat[max(0, bytes.LastIndexByte(stat, ')')):], []byte(") ")); err == nil && ok && state[0] == 'Z' {
				ended = append(ended, pid)
			}
		}
	}
	return ended
}
