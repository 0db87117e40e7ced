package engine

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/container"
)

// logs sends a frame for each line. The API does not say which stream a line is of, so both together come as stdout.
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
	body, err := s.cluster.open(ctx, http.MethodGet, "/api/v1"+c.podPath()+"/log?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	defer body.Close()
	header := []byte{1, 0, 0, 0}
	if !isSet(r, "stdout") {
		header[0] = 2
	}
	if w.Header().Set("Content-Type", "application/vnd.docker.multiplexed-stream"); c.spec.TTY {
		w.Header().Set("Content-Type", "application/vnd.docker.raw-stream")
	}
	for lines := bufio.NewReader(body); ; {
		if lines.Buffered() == 0 {
			if err := flush(w); err != nil {
				return err
			}
		}
		line, err := lines.ReadBytes('\n')
		if ctx.Err() != nil || errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		} else if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		first, text, _ := bytes.Cut(line, []byte(" "))
		switch at, err := time.Parse(time.RFC3339Nano, string(first)); {
		case err != nil: // a message of the peer
		case at.Before(since) || !until.IsZero() && at.After(until):
			continue
		case !isSet(r, "timestamps"):
			line = text
		}
		if !c.spec.TTY {
			line = append(binary.BigEndian.AppendUint32(header, uint32(len(line))), line...)
		}
		if _, err := w.Write(line); err != nil {
			return err
		}
	}
}

func (c *instance) podPath() string { return "/namespaces/" + c.pod.Namespace + "/pods/" + c.pod.Name }

func logQuery(r *http.Request, c *instance, since time.Time) (url.Values, error) {
	query := url.Values{"container": {c.spec.Name}, "timestamps": {"true"}, "follow": {fmt.Sprint(isSet(r, "follow"))}}
	if since.IsZero() {
		since = time.Unix(0, 0).UTC() // without a time, the API gives the last run only
	}
	query.Set("sinceTime", since.Format(time.RFC3339))
	switch tail, err := strconv.Atoi(r.FormValue("tail")); {
	case !isSet(r, "stdout") && !isSet(r, "stderr"):
		return nil, fail(http.StatusBadRequest, "choose at least one stream: stdout or stderr")
	case err == nil && tail >= 0: // the API has a tail only of both streams
		query.Set("tailLines", strconv.Itoa(tail))
	case !isSet(r, "stdout"):
		query.Set("stream", "Stderr")
	case !isSet(r, "stderr"):
		query.Set("stream", "Stdout")
	}
	return query, nil
}
