package podman

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/runtime"
)

// historyLimits are sizes in bytes.
type historyLimits struct {
	// total is for all files of a history. One run may take half.
	total int64
	// A file below small takes the next run too, so that a crash loop makes few files.
	small int64
}

var keptLogs = historyLimits{total: 20 << 20, small: 64 << 10}

// historyDir has the logs of a container's earlier runs, in files that never change. It passes on with the writable
// layer, and Podman removes it with its container. Log shippers do not look there, so they send no line twice.
func historyDir(c *inspection) string { return filepath.Join(c.StaticDir, "earlier-logs") }

// historyFile is one of these files. The newest has the age 0.
func historyFile(c *inspection, age int) string {
	return filepath.Join(historyDir(c), fmt.Sprintf("%04d.log", age))
}

// historyOf returns the files of a container's history, newest first.
func historyOf(c *inspection) (paths []string, _ error) {
	entries, err := os.ReadDir(historyDir(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		paths = append(paths, filepath.Join(historyDir(c), entry.Name()))
	}
	return paths, err
}

// passLogs gives a new container the history and the log of one that has ended. That one is not changed: it can be
// read meanwhile, and a call that was interrupted can be repeated.
func passLogs(from, to *inspection, limits historyLimits) error {
	history, err := historyOf(from)
	if err == nil {
		err = os.RemoveAll(historyDir(to))
	}
	if err == nil {
		err = os.Mkdir(historyDir(to), 0o700)
	}
	if err != nil {
		return err
	}
	total, err := sizeOf(from.logPath())
	if err != nil {
		return err
	}
	total = min(total, limits.total/2)
	copied := []string{from.logPath()}
	for i, path := range history {
		size, err := sizeOf(path)
		if err != nil {
			return err
		}
		if total += size; total > limits.total {
			break
		}
		if i == 0 && size < limits.small {
			copied = []string{path, from.logPath()}
		} else if err := os.Link(path, historyFile(to, i+1)); err != nil {
			return err
		}
	}
	return joinLogs(historyFile(to, 0), copied, limits.total/2)
}

// joinLogs writes the last limit bytes of each log to a new file, and syncs that: the logs are about to be deleted.
func joinLogs(target string, logs []string, limit int64) error {
	file, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for _, log := range logs {
		err = errors.Join(err, copyEnd(file, log, limit))
	}
	return errors.Join(err, file.Sync(), file.Close())
}

// copyEnd copies the last limit bytes of a log, if there is one.
func copyEnd(to io.Writer, path string, limit int64) error {
	size, err := sizeOf(path)
	if size == 0 {
		return err
	}
	log, err := os.Open(path)
	if err != nil {
		return err
	}
	defer log.Close()
	return copyRun(to, io.NewSectionReader(log, max(size-limit, 0), limit))
}

// copyRun copies the whole records of a log, and ends the lines that the container left open.
func copyRun(to io.Writer, log io.Reader) error {
	in, out := bufio.NewReader(log), bufio.NewWriter(to) // out keeps its first error for Flush
	var last [2]logLine
	for {
		record, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if line, ok := parseLine(record); ok {
			last[line.stream()] = line
			out.Write(record)
		}
	}
	for i, stream := range []string{"stdout", "stderr"} {
		if last[i].partial {
			fmt.Fprintf(out, "%s %s F \n", last[i].at.Format(runtime.LogTime), stream)
		}
	}
	return out.Flush()
}

// readEarlier prints the lines of a container's history that come before those of l, if Since reaches back to them.
func (l *logReader) readEarlier(ctx context.Context, c *inspection) error {
	if l.opts.Since.IsZero() || !l.opts.Since.Before(c.Created) {
		return nil
	}
	history, err := historyOf(c)
	if err != nil {
		return err
	}
	return l.readBefore(ctx, history...)
}

// readHeld prints the history of a holder, which has no log of its own.
func readHeld(ctx context.Context, holder *inspection, opts runtime.LogOptions, stdout, stderr io.Writer) error {
	history, err := historyOf(holder)
	if err != nil {
		return err
	}
	l := &logReader{opts: opts, stdout: stdout, stderr: stderr, lacking: ptr.Deref(opts.Tail, 0)}
	return l.readBefore(ctx, history...)
}

// readBefore prints the files that precede that of l, which are given newest first, as far as its tail lacks lines.
func (l *logReader) readBefore(ctx context.Context, paths ...string) error {
	if len(paths) == 0 || l.opts.Tail != nil && l.lacking == 0 {
		return nil
	}
	before := &logReader{path: paths[0], opts: l.opts, stdout: l.stdout, stderr: l.stderr}
	defer before.close()
	err := before.open()
	if err == nil && l.opts.Tail != nil {
		err = before.seekTail(l.lacking)
	}
	if err == nil {
		err = before.readBefore(ctx, paths[1:]...)
	}
	if err != nil {
		return err
	}
	return before.read(ctx)
}

// sizeOf is 0 for a file that is missing.
func sizeOf(path string) (int64, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
