package deploy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/health"
)

// LogOptions say which lines are read, and where they go.
type LogOptions struct {
	// Services are those whose containers are read; none: all. Index, unless 0, picks one replica.
	Services []string
	Index    int
	// Follow goes on, also with the containers that replace these, until all have ended.
	Follow bool
	// Tail is how many of each container's last lines are read; nil: all.
	Tail         *int64
	Since, Until time.Time

	// Begin, if not nil, is called first, with all containers. Line gets each line without its end; calls for different
	// containers are concurrent.
	Begin func([]container.Container)
	Line  func(c container.Container, at time.Time, text string)
	// ErrLine, if not nil, gets the lines of the standard error in place of Line, and Line what hooks have written. It is
	// for Follow only.
	ErrLine func(c container.Container, at time.Time, text string)
	// Awaited are those of Services whose end ends Follow; none: all.
	Awaited []string
	// Exit, if not nil, hears of a container that was followed to its end.
	Exit func(container.Container)
}

func (o LogOptions) containers(s *snapshot) []container.Container {
	return filter(s.containers(o.Services), func(c container.Container) bool { return !c.OneOff && (o.Index == 0 || c.Number == o.Index) })
}

// Logs reads what containers have written in all their runs on their peer.
func (p *Project) Logs(ctx context.Context, o LogOptions) error {
	if o.Since.IsZero() {
		o.Since = time.Unix(0, 0) // without a time, the API gives the last run only
	}
	if o.Follow {
		return p.followLogs(ctx, o, nil)
	}
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	if o.Begin != nil {
		o.Begin(o.containers(s))
	}
	var errs []error
	for _, c := range o.containers(s) {
		var err error
		ran := c.Run != "" || c.Pod != nil && c.State == container.Exited
		if ran || isKept(c) {
			err = p.readLog(ctx, c, &o, v1.LogStreamAll)
		}
		switch {
		case apierrors.IsNotFound(err), apierrors.IsInternalError(err) && c.Pod.DeletionTimestamp != nil:
			errs = append(errs, fmt.Errorf("%w; its pod is being removed: try again when the service has restarted", err))
		case ran && !apierrors.IsBadRequest(err), isKept(c) && !notKept(err):
			errs = append(errs, err)
		case c.Pod != nil && health.StartError(c.Pod, c.Spec.Name) != "":
			p.note(servicePath(c.Service), "has no log, since it could not start: %s", health.StartError(c.Pod, c.Spec.Name))
		case isKept(c):
			p.note(servicePath(c.Service), "is stopped, and %s shows no log of it: one that is left can be read after "+
				"`rookery compose start %s`", c.Kept.Peer, c.Service)
		case c.State == container.Exited:
			p.note(servicePath(c.Service), "has no log any more: it was deleted with its pod")
		default:
			p.note(servicePath(c.Service), "%s has not started: `rookery compose logs -f %s` waits for its log", c.Name, c.Service)
		}
	}
	return errors.Join(errs...)
}

func (p *Project) openLog(ctx context.Context, c container.Container, o *v1.PodLogOptions) (io.ReadCloser, error) {
	if isKept(c) {
		return p.openKeptLog(ctx, c, o)
	}
	return p.api.CoreV1().Pods(p.Namespace).GetLogs(c.PodName(), o).Stream(ctx)
}

// errLogBroke is the error for a log that ended early, usually because a daemon has restarted.
var errLogBroke = errors.New("it is incomplete, because the connection to its peer broke")

// logReader wraps the errors of a log's stream in errLogBroke.
type logReader struct{ from io.Reader }

func (r logReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %w", errLogBroke, err)
	}
	return n, err
}

// readLog passes on the lines of a stream, and moves o.Since on so that another call goes on behind the last one.
func (p *Project) readLog(ctx context.Context, c container.Container, o *LogOptions, of string) error {
	options := &v1.PodLogOptions{Container: c.Spec.Name, Follow: o.Follow, Timestamps: true, TailLines: o.Tail}
	if of != v1.LogStreamAll {
		options.Stream = &of
	}
	since := o.Since
	if !since.IsZero() {
		options.SinceTime = new(metav1.NewTime(since)) // in whole seconds
	}
	stream, err := p.openLog(ctx, c, options)
	if err != nil {
		return fmt.Errorf("read the log of %s: %w", c.Name, err)
	}
	defer stream.Close()
	for lines := bufio.NewReader(logReader{stream}); ; {
		line, err := lines.ReadString('\n')
		if err != nil && !errors.Is(err, io.EOF) { // the next call reads the broken line whole
			return fmt.Errorf("read the log of %s: %w", c.Name, err)
		}
		stamp, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if at, unreadable := time.Parse(time.RFC3339Nano, stamp); unreadable != nil && line != "" {
			o.Line(c, time.Time{}, strings.TrimSuffix(line, "\n"))
		} else if line != "" && !at.Before(since) && (o.Until.IsZero() || at.Before(o.Until)) {
			if o.Line(c, at, text); o.Follow {
				o.Since, o.Tail = at.Add(time.Nanosecond), nil
			}
		}
		if err != nil {
			return nil
		}
	}
}
