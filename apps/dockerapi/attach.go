package dockerapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// probeInterval is how often it is checked whether the client of a silent container is still there.
const probeInterval = 30 * time.Second

// attachOutput sends what a container writes, until its run ends. For a container that does not run, that is its next
// run: `docker start -a` attaches first. The output comes from the log, so none is lost between the start and the attach.
func (s *server) attachOutput(w http.ResponseWriter, r *http.Request, c *instance) error {
	s.last.Store(nil) // a run that has ended within the last second is not the next one
	c, err := s.find(r.Context(), c.ID)
	switch {
	case err != nil:
		return err
	case r.ProtoMajor != 1:
		return fail(http.StatusBadRequest, "the streams of attach need HTTP/1.1")
	case isSet(r, "stdin") && c.Spec.Stdin:
		return fail(http.StatusBadRequest, "attach sends no input here: add --no-stdin, or use `rookery compose attach`")
	case c.State == container.Paused:
		return fail(http.StatusConflict, "container %s is paused: unpause it first", c.Name)
	}
	// A request's context also ends when its client only closes its side, as Docker's does at once.
	ctx, hangUp := context.WithCancel(context.WithoutCancel(r.Context()))
	defer hangUp()
	log, err := s.openPresent(ctx, r, c)
	if err != nil {
		return err
	}
	defer log.Close()
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer conn.Close()
	out := newOutput(conn, r, c.Spec.TTY)
	go out.probe(ctx, hangUp)
	err = answerHijacked(conn, r, out.kind)
	if err == nil {
		_, err = stdcopy.StdCopy(out.stdout, out.stderr, log)
	}
	if err == nil && isSet(r, "stream") && !c.Up() {
		err = s.copyNextRun(ctx, c, out)
	}
	if err != nil {
		if _, unsent := fmt.Fprintf(out.messages, "attach failed: %v\r\n", err); unsent != nil {
			s.log.Debug("the client of an attach has gone", "err", err)
		}
	}
	return nil
}

// openPresent opens the part of a container's log that an attach asks for, without its next run.
func (s *server) openPresent(ctx context.Context, r *http.Request, c *instance) (io.ReadCloser, error) {
	follow := isSet(r, "stream") && c.Up()
	query := url.Values{"follow": {strconv.FormatBool(follow)}, "tailLines": {"0"}}
	if isSet(r, "logs") {
		query.Del("tailLines")
		query.Set("sinceTime", time.Unix(0, 0).UTC().Format(time.RFC3339)) // without a time, the API gives the last run only
	}
	if c.Pod == nil || c.State == container.Created || !follow && !isSet(r, "logs") {
		return http.NoBody, nil
	}
	return s.openLog(ctx, c, query)
}

// copyNextRun waits until a container has another run, and copies all of its output.
func (s *server) copyNextRun(ctx context.Context, c *instance, out output) error {
	for began := time.Now(); time.Since(began) < newPodTime && backoff.Sleep(ctx, settle); {
		now, err := s.find(ctx, c.ID)
		if err != nil {
			return err
		} else if now.Run == "" || now.Run == c.Run {
			continue
		}
		log, err := s.openLog(ctx, now, url.Values{"follow": {"true"}})
		if err != nil {
			return err
		}
		defer log.Close()
		_, err = stdcopy.StdCopy(out.stdout, out.stderr, log)
		return err
	}
	return fmt.Errorf("container %s has not started within %s", c.Name, newPodTime)
}

// openLog opens the log of a container that has a pod, in frames.
func (s *server) openLog(ctx context.Context, c *instance, query url.Values) (io.ReadCloser, error) {
	query.Set("container", c.Spec.Name)
	answer, err := s.cluster.open(ctx, http.MethodGet, dockerwire.LogPath(c.Namespace, c.Pod.Name)+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	return answer.Body, nil
}

// output has the streams of an attached client. messages gets errors, also if the client has not asked for stderr.
type output struct {
	kind                     string
	stdout, stderr, messages io.Writer
}

func newOutput(conn io.Writer, r *http.Request, tty bool) output {
	o := output{dockerwire.Raw, conn, conn, conn}
	if !tty {
		stderr := dockerwire.Frames{To: conn, Stream: dockerwire.Stderr}
		o = output{dockerwire.Multiplexed, dockerwire.Frames{To: conn, Stream: dockerwire.Stdout}, stderr, stderr}
	}
	if !isSet(r, "stdout") {
		o.stdout = io.Discard
	}
	if !isSet(r, "stderr") {
		o.stderr = io.Discard
	}
	return o
}

// probe calls hangUp when the client has gone. Only a write reveals that, so it sends empty messages.
func (o output) probe(ctx context.Context, hangUp func()) {
	for backoff.Sleep(ctx, probeInterval) {
		if _, err := o.messages.Write(nil); err != nil {
			hangUp()
		}
	}
}
