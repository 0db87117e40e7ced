package memory

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"
)

const (
	// boundSoonest is how soon Bound looks again at a start, when the whole log is read, and after it had something to do.
	boundSoonest = 5 * time.Millisecond
	// boundLatest is how often it looks at rest. That takes some microseconds.
	boundLatest = 250 * time.Millisecond
)

// Bound keeps this process below most bytes of resident memory as far as pages of files can do that: it gives up
// those of the program and of mapped files, such as the log, whenever there are more. It returns nil when ctx ends.
// If pages cannot be given up, it logs that to the default logger and does no more.
func Bound(ctx context.Context, most int) error {
	if err := bound(ctx, most); err != nil {
		slog.Warn(keptPages, "err", err)
		<-ctx.Done()
	}
	return nil
}

func bound(ctx context.Context, most int) error {
	for pause := boundSoonest; ; pause = min(pause*5/4, boundLatest) {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
		resident, err := resident()
		if err != nil {
			return err
		}
		if resident <= most {
			continue
		}
		if err := forget(true); err != nil {
			return err
		}
		pause = boundSoonest
	}
}

// resident is how much memory this process has, in bytes.
func resident() (int, error) {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, fmt.Errorf("read how much memory this process has: %w", err)
	}
	var size, pages int
	if _, err := fmt.Sscan(string(text), &size, &pages); err != nil {
		return 0, fmt.Errorf("read /proc/self/statm: %q: %w", text, err)
	}
	return pages * os.Getpagesize(), nil
}
