package dockerapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"

	"github.com/rundigitalplatform/rookery/api/container"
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
	if err != nil || c.Pod == nil || c.State == container.Created {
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
	log, err := s.openLog(ctx, c, query)
	if err != nil {
		return err
	}
	defer log.Close()
	stream := func(name string, number byte) *entries {
		e := &entries{to: dockerwire.Frames{To: w, Stream: number}, since: since, until: until, timestamps: isSet(r, "timestamps")}
		if !isSet(r, name) {
			e.to = io.Discard
		} else if c.Spec.TTY {
			e.to = w
		}
		return e
	}
	if w.Header().Set("Content-Type", dockerwire.Multiplexed); c.Spec.TTY {
		w.Header().Set("Content-Type", dockerwire.Raw)
	}
	stdout, stderr := stream("stdout", dockerwire.Stdout), stream("stderr", dockerwire.Stderr)
	if _, err = stdcopy.StdCopy(stdout, stderr, flushing{log, w}); ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, stdout.flush(), stderr.flush())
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

// maxMessage is the length at which Docker sends a part of a line.
const maxMessage = 16 << 10

// entries converts one log stream to Docker's messages, and drops the lines outside a time range. Each call of Write receives
// a timestamped line or a fragment of one. As Docker does, it joins fragments into one message of up to [maxMessage] bytes.
type entries struct {
	to           io.Writer
	since, until time.Time
	timestamps   bool

	goesOn bool   // the next entry continues a line
	skips  bool   // that line is left out
	stamp  []byte // its time and a space, if the client wants times
	text   []byte // what has not been sent of it
}

func (e *entries) Write(entry []byte) (int, error) {
	text := entry
	if !e.goesOn {
		first, rest, _ := bytes.Cut(entry, []byte(" "))
		at, err := time.Parse(time.RFC3339Nano, string(first))
		if err != nil { // it is a message of the peer
			at = time.Now()
		} else {
			text = rest
		}
		e.skips = err == nil && (at.Before(e.since) || !e.until.IsZero() && at.After(e.until))
		if e.timestamps {
			e.stamp = append(at.UTC().AppendFormat(e.stamp[:0], stampFormat), ' ')
		}
	}
	if e.goesOn = !bytes.HasSuffix(entry, []byte("\n")); e.skips {
		return len(entry), nil
	}
	if e.text = append(e.text, text...); e.goesOn && len(e.text) < maxMessage {
		return len(entry), nil
	}
	return len(entry), e.flush()
}

// stampFormat has a fixed width, on which clients rely.
const stampFormat = "2006-01-02T15:04:05.000000000Z07:00"

// flush sends what has been collected of a line as one message.
func (e *entries) flush() error {
	if len(e.text) == 0 {
		return nil
	}
	_, err := e.to.Write(slices.Concat(e.stamp, e.text))
	e.text = e.text[:0]
	return err
}

func logQuery(r *http.Request, c *instance, since time.Time) (url.Values, error) {
	query := url.Values{"timestamps": {"true"}, "follow": {fmt.Sprint(isSet(r, "follow"))}}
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
