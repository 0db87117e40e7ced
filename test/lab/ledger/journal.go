package ledger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Now is the time since the lab's machine has booted: the clock of journals, which all hosts share.
func Now() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // it fails only for a clock that does not exist
	return time.Duration(now.Nano())
}

// Record is a line that was acknowledged.
type Record struct {
	Line string
	At   time.Duration
}

// Writer is one run of the ledger's container.
type Writer struct {
	ID, Peer string
	Began    time.Duration
	Acked    []Record
	Ended    bool // in order, with its record for SIGTERM
}

// Journal is what a ledger's writers have noted.
type Journal struct {
	Writers []*Writer // in the order of their starts
	// Faults are what no failure of a machine excuses: two writers at once, a write that was refused.
	Faults  []string
	dir     string
	excused bool // see ExcuseRefusals
}

// ExcuseRefusals notes in the journal whether writes may be refused from now on, because a disk is broken.
func (l Ledger) ExcuseRefusals(excused bool) error {
	f, err := os.OpenFile(filepath.Join(l.Dir, "journal"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "excuse - %.2f %t\n", Now().Seconds(), excused)
	return errors.Join(err, f.Close())
}

// Read reads the journal, which is empty until the first writer starts.
func (l Ledger) Read() (*Journal, error) {
	text, err := os.ReadFile(filepath.Join(l.Dir, "journal"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	j, byID := &Journal{dir: l.Dir}, map[string]*Writer{}
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break // it is being written
		}
		if err := j.add(strings.Fields(line), byID); err != nil {
			return nil, fmt.Errorf("read the journal's line %q: %w", line, err)
		}
	}
	return j, nil
}

// add takes the fields of a line: event, writer, seconds, detail.
func (j *Journal) add(fields []string, byID map[string]*Writer) error {
	if len(fields) != 4 {
		return errors.New("it has not four fields")
	}
	seconds, err := strconv.ParseFloat(fields[2], 64)
	if err != nil {
		return err
	}
	event, id, at, detail := fields[0], fields[1], time.Duration(seconds*float64(time.Second)), fields[3]
	switch w := byID[id]; {
	case event == "start":
		byID[id] = &Writer{ID: id, Peer: detail, Began: at}
		j.Writers = append(j.Writers, byID[id])
	case event == "excuse":
		j.excused = detail == "true"
	case event == "fail" && j.excused:
	case event == "fail":
		j.Faults = append(j.Faults, fmt.Sprintf("writer %s could not write to claim %s", id, detail))
	case w == nil:
		return errors.New("its writer has not started")
	case event == "end":
		w.Ended = true
	default:
		w.Acked = append(w.Acked, Record{Line: detail + " " + id, At: at})
		if last := j.Last(); last != w {
			j.Faults = append(j.Faults, fmt.Sprintf("two writers: %s on %s went on after %s had started on %s",
				id, w.Peer, last.ID, last.Peer))
		}
	}
	return nil
}

// Last is the writer that has started last; one without a name if none has.
func (j *Journal) Last() *Writer {
	if len(j.Writers) == 0 {
		return &Writer{}
	}
	return j.Writers[len(j.Writers)-1]
}

// WroteAfter is whether the writer has acknowledged a record after that time.
func (w *Writer) WroteAfter(at time.Duration) bool {
	return len(w.Acked) > 0 && w.Acked[len(w.Acked)-1].At > at
}

// LongestPause is the longest time between two acknowledgements, of which the second came after since.
func (j *Journal) LongestPause(since time.Duration) (longest time.Duration) {
	var before time.Duration
	for _, w := range j.Writers {
		for _, r := range w.Acked {
			if before != 0 && r.At > since {
				longest = max(longest, r.At-before)
			}
			before = r.At
		}
	}
	return longest
}
