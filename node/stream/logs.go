package stream

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Log answers as /containerLogs does, with the log of a container that is in no pod.
func Log(w http.ResponseWriter, r *http.Request, rt runtime.Runtime, id string, log *slog.Logger) {
	s := &server{runtime: rt, log: log}
	s.sendLog(w, r, func() (Container, error) { return Container{ID: id}, nil })
}

// logs serves /containerLogs.
func (s *server) logs(w http.ResponseWriter, r *http.Request) {
	s.sendLog(w, r, func() (Container, error) {
		return s.pods.Container(r.PathValue("namespace"), r.PathValue("pod"), r.PathValue("container"), r.URL.Query().Get("previous") == "true")
	})
}

// sendLog answers a request that has the query of v1.PodLogOptions.
func (s *server) sendLog(w http.ResponseWriter, r *http.Request, find func() (Container, error)) {
	q := r.URL.Query()
	opts, limit, err := logOptions(q, time.Now())
	if err != nil {
		s.fail(w, &Error{http.StatusBadRequest, err.Error()})
		return
	}
	c, err := find()
	if err != nil {
		s.fail(w, err)
		return
	}
	out := &flusher{w: w, left: limit}
	defer out.flush()
	var stdout, stderr io.Writer = out, out
	kind := "text/plain"
	if q.Get(dockerwire.FramesQuery) == "true" {
		kind = dockerwire.Multiplexed
		stdout, stderr = dockerwire.Frames{To: out, Stream: dockerwire.Stdout}, dockerwire.Frames{To: out, Stream: dockerwire.Stderr}
	}
	switch q.Get("stream") {
	case "Stdout":
		stderr = io.Discard
	case "Stderr":
		stdout = io.Discard
	case "", "All":
	default:
		s.fail(w, &Error{http.StatusBadRequest, fmt.Sprintf("invalid stream type %q", q.Get("stream"))})
		return
	}
	w.Header().Set("Content-Type", kind)
	if c.ID == "" {
		return
	}
	if kind == dockerwire.Multiplexed && opts.Follow && c.Running {
		_, _ = out.Write(nil) // sends the header: Docker's API waits for it, also if the container is silent
	}
	switch err := s.runtime.Logs(r.Context(), c.ID, opts, stdout, stderr); {
	case r.Context().Err() != nil:
		panic(http.ErrAbortHandler) // the client has gone, or the daemon is stopping
	case err == nil || errors.Is(err, errLimit):
	case !out.begun():
		s.fail(w, err)
	default:
		s.log.Warn("read logs", "container", c.ID, "err", err)
		panic(http.ErrAbortHandler) // so that a part does not look like the whole
	}
}

func logOptions(q url.Values, now time.Time) (opts runtime.LogOptions, limit int64, err error) {
	number := func(name string) (n int64, set bool) {
		v := q.Get(name)
		if v == "" || err != nil {
			return 0, false
		}
		if n, err = strconv.ParseInt(v, 10, 64); err != nil || n < 0 {
			err = fmt.Errorf("%s: %q is not a number of at least 0", name, v)
			return 0, false
		}
		return n, true
	}
	opts.Follow = q.Get("follow") == "true"
	opts.Timestamps = q.Get("timestamps") == "true"
	if n, ok := number("tailLines"); ok {
		opts.Tail = &n
	}
	if n, ok := number("sinceSeconds"); ok {
		opts.Since = now.Add(-time.Duration(n) * time.Second)
	}
	limit = -1
	if n, ok := number("limitBytes"); ok {
		limit = n
	}
	if v := q.Get("sinceTime"); v != "" && err == nil {
		if opts.Since, err = time.Parse(time.RFC3339, v); err != nil {
			err = fmt.Errorf("sinceTime: %q is not a time like 2006-01-02T15:04:05Z", v)
		}
	}
	return opts, limit, err
}

// errLimit ends a log that has reached limitBytes.
var errLimit = errors.New("limit reached")

// flushDelay gathers the lines of a busy log, which sent one by one would crawl.
const flushDelay = 2 * time.Millisecond

// flusher sends each piece within flushDelay: someone may be following. Both streams of a
// container write to it. The handler calls flush before it returns.
type flusher struct {
	mu      sync.Mutex
	w       http.ResponseWriter
	left    int64 // negative: no limit
	started bool
	due     bool // a timer is to flush
}

func (f *flusher) flush() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if flush, ok := f.w.(http.Flusher); ok && f.due {
		flush.Flush()
	}
	f.due = false
}

func (f *flusher) begun() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.started
}

func (f *flusher) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.started = true
	over := f.left >= 0 && int64(len(p)) > f.left
	if over {
		p = p[:f.left]
	}
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	if f.left >= 0 {
		f.left -= int64(n)
	}
	if !f.due {
		f.due = true
		time.AfterFunc(flushDelay, f.flush)
	}
	if over {
		return n, errLimit
	}
	return n, nil
}
