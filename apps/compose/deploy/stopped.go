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
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
)

// keptPod is the n-th of the pods that an earlier version's `stop` has taken away and that are gone; the zero value if there are fewer.
func (w *workload) keptPod(n int) keptlayers.Pod {
	gone := filter(keptlayers.Pods(w.Annotations), func(kept keptlayers.Pod) bool {
		return !slices.ContainsFunc(w.pods, func(pod *v1.Pod) bool { return pod.UID == kept.UID })
	})
	if n < 0 || n >= len(gone) {
		return keptlayers.Pod{}
	}
	return gone[n]
}

// isKept tells whether a stopped container's peer may have its log and its exit code. The names are from annotations,
// by which nobody shall lead another user's request to another path.
func (c Container) isKept() bool {
	return !slices.ContainsFunc([]string{c.kept.Peer, string(c.kept.UID), c.Container}, func(name string) bool {
		return len(validation.IsDNS1123Subdomain(name)) > 0
	})
}

func (p *Project) keptPath(c Container) string {
	return path.Join(adminwire.Prefix, "namespaces", p.Namespace, "stopped", c.kept.Peer, string(c.kept.UID), c.Container)
}

// notKept tells the answer of a peer that has nothing of a stopped container, or whose version does not hand that out.
func notKept(err error) bool { return peerhttp.Status(err) == http.StatusNotFound }

func (p *Project) openKeptLog(ctx context.Context, c Container, o *v1.PodLogOptions) (io.ReadCloser, error) {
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
func (p *Project) ReadExits(ctx context.Context, all []Container) {
	ctx, cancel := context.WithTimeoutCause(ctx, tellAfter, errors.New("no answer in time: see `rookery status`"))
	defer cancel()
	var asking sync.WaitGroup
	for i := range all {
		if c := &all[i]; c.isKept() {
			asking.Go(func() {
				var end keptlayers.End
				switch err := p.peer.Call(ctx, http.MethodGet, p.keptPath(*c), nil, &end); {
				case err == nil:
					c.ExitCode, c.Since, c.Peer = end.ExitCode, end.Finished, c.kept.Peer
				case !notKept(err):
					p.warn(servicePath(c.Service), "the exit code of %s on %s is not known: %v", c.Name, c.kept.Peer, cmp.Or(context.Cause(ctx), err))
				}
			})
		}
	}
	asking.Wait()
}
