package dockerapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
)

// logs sends a frame for each entry of a container's log.
func (s *server) logs(w http.ResponseWriter, r *http.Request, c *instance) error {
	since, err := timeOf(r, "since")
	until, badTime := timeOf(r, "until")
	if err := cmp.Or(err, badTime); err != nil {
		return err
	}
	query, err := logQuery(r, c, since)
	if err != nil || c.pod.Name == "" || c.State == container.StateCreated {
		return err
	}
	ctx := r.Context()
	if until.After(time.Now()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	} else if !until.IsZero() {
		query.Del("follow")
	}
	answer, err := s.cluster.open(ctx, http.MethodGet, dockerwire.LogPath(c.pod.Namespace, c.pod.Name)+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	stream := func(name string, number byte) io.Writer {
		to := io.Writer(dockerwire.Frames{To: w, Stream: number})
		if !isSet(r, name) {
			return io.Discard
		} else if c.spec.TTY {
			to = w
		}
		return &entries{to: to, since: since, until: until, timestamps: isSet(r, "timestamps")}
	}
	if w.Header().Set("Content-Type", dockerwire.Multiplexed); c.spec.TTY {
		w.Header().Set("Content-Type", dockerwire.Raw)
	}
	from, stdout := flushing{answer.Body, w}, stream("stdout", dockerwire.Stdout)
	if answer.Header.Get("Content-Type") == dockerwire.Multiplexed {
		_, err = stdcopy.StdCopy(stdout, stream("stderr", dockerwire.Stderr), from)
	} else { // of a peer that does not tell the streams apart
		err = copyLines(stdout, from)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// flushing sends what has been written of an answer before it waits for more to read.
type flushing struct {
	from   io.Reader
	answer http.ResponseWriter
}

func (f flushing) Read(p []byte) (int, error) {
	if err := flush(f.answer); err != nil {
		return 0, err
	}
	return f.from.Read(p)
}

func copyLines(to io.Writer, from io.Reader) error {
	for lines := bufio.NewReader(from); ; {
		line, err := lines.ReadSlice('\n')
		if len(line) > 0 {
			if _, err := to.Write(line); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
	}
}

// entries selects those of one stream by their times. Each write is an entry: a line with its time, or a part of one.
type entries struct {
	to           io.Writer
	since, until time.Time
	timestamps   bool
	// goesOn: the next entry continues a line. skips: that line is left out.
	goesOn, skips bool
}

func (e *entries) Write(entry []byte) (int, error) {
	text := entry
	if !e.goesOn {
		first, rest, _ := bytes.Cut(entry, []byte(" "))
		at, err := time.Parse(time.RFC3339Nano, string(first)) // an error: it is a message of the peer
		e.skips = err == nil && (at.Before(e.since) || !e.until.IsZero() && at.After(e.until))
		if err == nil && !e.timestamps {
			text = rest
		}
	}
	if e.goesOn = !bytes.HasSuffix(entry, []byte("\n")); e.skips {
		return len(entry), nil
	}
	_, err := e.to.Write(text)
	return len(entry), err
}

func logQuery(r *http.Request, c *instance, since time.Time) (url.Values, error) {
	query := url.Values{"container": {c.spec.Name}, "timestamps": {"true"}, "follow": {fmt.Sprint(isSet(r, "follow"))}}
	if since.IsZero() {
		since = time.Unix(0, 0).UTC() // without a time, the API gives the last run only
	}
	query.Set("sinceTime", since.Format(time.RFC3339))
	switch tail, err := strconv.Atoi(r.FormValue("tail")); {
	case !isSet(r, "stdout") && !isSet(r, "stderr"):
		return nil, fail(http.StatusBadRequest, "choose at least one stream: stdout or stderr")
	case err == nil && tail >= 0:
		query.Set("tailLines", strconv.Itoa(tail))
	}
	return query, nil
}
