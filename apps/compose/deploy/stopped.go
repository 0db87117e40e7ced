package deploy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// isKept tells whether a stopped container's peer may have its log and its exit code. The names are from annotations,
// by which nobody shall lead another user's request to another path.
func isKept(c container.Container) bool {
	return !slices.ContainsFunc([]string{c.Kept.Peer, string(c.Kept.UID), c.Spec.Name}, func(name string) bool {
		return len(validation.IsDNS1123Subdomain(name)) > 0
	})
}

func (p *Project) keptPath(c container.Container) string {
	return path.Join(adminwire.Prefix, "namespaces", p.Namespace, "stopped", c.Kept.Peer, string(c.Kept.UID), c.Spec.Name)
}

// notKept tells the answer of a peer that has nothing of a stopped container, or whose version does not hand that out.
func notKept(err error) bool { return peerhttp.Status(err) == http.StatusNotFound }

func (p *Project) openKeptLog(ctx context.Context, c container.Container, o *v1.PodLogOptions) (io.ReadCloser, error) {
	query := url.Values{"timestamps": {strconv.FormatBool(o.Timestamps)}}
	if o.TailLines != nil {
		query.Set("tailLines", strconv.FormatInt(*o.TailLines, 10))
	}
	if o.SinceTime != nil {
		query.Set("sinceTime", o.SinceTime.UTC().Format(time.RFC3339))
	}
	answer, err := p.peer.Open(ctx, http.MethodGet, p.keptPath(c)+"/log?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	return answer.Body, nil
}

// ReadExits fills in ExitCode, Since and Peer of the containers that an earlier version has stopped, which only their peers know. It
// warns of a peer that cannot be asked.
func (p *Project) ReadExits(ctx context.Context, all []container.Container) {
	ctx, cancel := context.WithTimeoutCause(ctx, tellAfter, errors.New("no answer in time: see `rookery status`"))
	defer cancel()
	var asking sync.WaitGroup
	for i := range all {
		if c := &all[i]; isKept(*c) {
			asking.Go(func() {
				var end keptlayers.End
				switch err := p.peer.Call(ctx, http.MethodGet, p.keptPath(*c), nil, &end); {
				case err == nil:
					c.ExitCode, c.Since, c.Peer = end.ExitCode, end.Finished, c.Kept.Peer
				case !notKept(err):
					p.warn(servicePath(c.Service), "the exit code of %s on %s is not known: %v", c.Name, c.Kept.Peer, cmp.Or(context.Cause(ctx), err))
				}
			})
		}
	}
	asking.Wait()
}
