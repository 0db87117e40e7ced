package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/user"
	"strconv"
	"time"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/runtime"
)

// maxCommandLine bounds one in an answer of top, since a container chooses its length.
const maxCommandLine = 4096

// onContainer answers with what f returns of the container that the path names, as JSON.
func (a *Agent) onContainer(f func(ctx context.Context, snap *snapshot, name string, query url.Values) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		pod := streams{a}.find(r.PathValue("namespace"), r.PathValue("pod"))
		if pod == nil {
			http.Error(w, fmt.Sprintf("pod %q is not on this peer", r.PathValue("pod")), http.StatusNotFound)
			return
		}
		answer, err := f(r.Context(), pod.snapshot(), r.PathValue("container"), r.URL.Query())
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			a.log.Debug("send an answer", "path", r.URL.Path, "err", err)
		}
	}
}

// top returns the processes of a container, as a [dockerwire.Top].
func top(ctx context.Context, snap *snapshot, name string, _ url.Values) (any, error) {
	lister, has := snap.a.cfg.Runtime.(runtime.Processes)
	if !has {
		return nil, errors.New("the container runtime cannot list processes")
	}
	actual := snap.newest(name)
	if actual == nil || actual.State != runtime.Running {
		return nil, fmt.Errorf("container %s is not running", name)
	}
	all, err := lister.Processes(ctx, *snap.sandbox, actual.ID)
	return topOf(all, time.Now()), err
}

// topOf writes processes as `ps -ef` does. As in Docker, users have the names that the machine knows.
func topOf(all []runtime.Process, now time.Time) dockerwire.Top {
	top := dockerwire.Top{Titles: []string{"UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"}}
	for _, p := range all {
		owner, since, spent := strconv.FormatUint(p.UID, 10), "15:04", int(p.CPU.Seconds())
		if known, err := user.LookupId(owner); err == nil {
			owner = known.Username
		}
		if p.Started.Year() != now.Year() {
			since = "2006"
		} else if p.Started.YearDay() != now.YearDay() {
			since = "Jan02"
		}
		top.Processes = append(top.Processes, []string{
			owner, strconv.Itoa(p.PID), strconv.Itoa(p.Parent), strconv.Itoa(int(min(99, 100*p.CPU/max(now.Sub(p.Started), time.Second)))),
			p.Started.Format(since), cmp.Or(p.Terminal, "?"), fmt.Sprintf("%02d:%02d:%02d", spent/3600, spent/60%60, spent%60),
			printable.Short(p.Command, maxCommandLine),
		})
	}
	return top
}
