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

	"github.com/rundigitalplatform/rookery/runtime"
)

// historyFileSize is where a file of a history is rotated.
const historyFileSize = 10 << 20

// logHistory is a directory with the logs of a container's earlier runs. It passes on with the writable layer, and
// Podman removes it with its container. Log shippers do not look there, so they send no line twice.
type logHistory string

func historyOf(c *inspection) logHistory {
	return logHistory(filepath.Join(c.StaticDir, "earlier-logs"))
}

// files may be missing.
func (h logHistory) files() (older, newer string) {
	return filepath.Join(string(h), "1.log"), filepath.Join(string(h), "0.log")
}

// passLogs gives a new container the history and the log of one that has ended.
func passLogs(from, to *inspection) error {
	if err := os.Rename(string(historyOf(from)), string(historyOf(to))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return historyOf(to).add(from.logPath(), historyFileSize)
}

// add appends the last limit bytes of a log, if there is one. It rotates the files if the newer would pass the limit.
func (h logHistory) add(path string, limit int64) error {
	size, err := sizeOf(path)
	if size == 0 {
		return err
	}
	log, err := os.Open(path)
	if err != nil {
		return err
	}
	defer log.Close()
	if err := os.MkdirAll(string(h), 0o700); err != nil {
		return err
	}
	older, newer := h.files()
	kept, err := sizeOf(newer)
	if kept > 0 && kept+size > limit {
		err = os.Rename(newer, older)
	}
	if err != nil {
		return err
	}
	file, err := os.OpenFile(newer, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(copyRun(file, io.NewSectionReader(log, max(size-limit, 0), limit)), file.Close())
}

// copyRun copies the whole records of a log, and ends the lines that the container left open.
func copyRun(to io.Writer, log io.Reader) error {
	in, out := bufio.NewReader(log), bufio.NewWriter(to) // out keeps its first error for Flush
	out.WriteByte('\n')                                  // a power loss or a full disk may have torn the record before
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
	older, newer := historyOf(c).files()
	return l.readBefore(ctx, newer, older)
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
