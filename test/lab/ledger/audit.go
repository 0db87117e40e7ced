package ledger

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Loss is what was acknowledged, and a later writer did not find.
type Loss struct {
	Records       []Record // oldest first; never empty
	Before, After *Writer  // the writer that missed them is After
}

// Span is the time from the first lost acknowledgement to the last.
func (l Loss) Span() time.Duration { return l.Last().At - l.Records[0].At }

// Last is the newest of the lost records.
func (l Loss) Last() Record { return l.Records[len(l.Records)-1] }

func (l Loss) String() string {
	return fmt.Sprintf("%d acknowledged records of %.1f s (%q to %q) were gone when the pod went from %s to %s",
		len(l.Records), l.Span().Seconds(), l.Records[0].Line, l.Last().Line, l.Before.Peer, l.After.Peer)
}

// Audit compares what each writer found at its start with what was acknowledged before. A record is in one loss at
// most. The faults are the journal's, and volumes that were damaged or not of one moment; a text may repeat.
func (j *Journal) Audit() (losses []Loss, faults []string, err error) {
	faults = slices.Clone(j.Faults)
	var owed []Record
	for i, w := range j.Writers {
		log, data, err := j.Found(w)
		if err != nil {
			return nil, nil, err
		}
		if fault := consistent(log, data); fault != "" {
			faults = append(faults, fmt.Sprintf("writer %s on %s found %s", w.ID, w.Peer, fault))
		}
		var there, lost []Record
		for _, r := range owed {
			// The log decides: a record that only the data lacks was under way at the moment of a copy.
			if slices.Contains(log, r.Line) {
				there = append(there, r)
			} else {
				lost = append(lost, r)
			}
		}
		if len(lost) > 0 {
			losses = append(losses, Loss{Records: lost, Before: j.Writers[i-1], After: w})
		}
		owed = append(there, w.Acked...)
	}
	return losses, faults, nil
}

// Found are the lines of both files as a writer found them.
func (j *Journal) Found(w *Writer) (log, data []string, err error) {
	if log, err = lines(filepath.Join(j.dir, w.ID+".log")); err != nil {
		return nil, nil, err
	}
	data, err = lines(filepath.Join(j.dir, w.ID+".data"))
	return log, data, err
}

func lines(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if err != nil || len(text) == 0 {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n"), nil
}

// consistent says how two files differ from what a power cut leaves; "" if they do not.
func consistent(log, data []string) string {
	for i, line := range log {
		if !strings.HasPrefix(line, strconv.Itoa(i+1)+" ") {
			return fmt.Sprintf("a damaged log: line %d is %q", i+1, line)
		}
	}
	if ahead := len(log) - len(data); ahead < 0 || ahead > 1 {
		return fmt.Sprintf("volumes of two moments: the log at record %d, the data at %d", len(log), len(data))
	}
	if !slices.Equal(log[:len(data)], data) {
		return "volumes of two histories: the data has records that the log has not"
	}
	return ""
}
