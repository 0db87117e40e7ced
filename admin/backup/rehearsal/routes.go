package rehearsal

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
)

// restartDelay lets the answer to a promotion reach its sender before the daemon stops.
const restartDelay = time.Second

// TakesNoPeers is the [Record.Refusal] of a join. The fact of a rehearsal is on one machine, so any other peer would
// act as the site.
const TakesNoPeers = "runs on one machine and takes no other peers"

// outward has the routes that act outside of the cluster, with the [Record.Refusal] of each.
func outward() map[string]string {
	const noBackups, noAlerts = "makes no backups", "sends no alerts"
	return map[string]string{
		"POST /rookery/v1/tokens":            TakesNoPeers,
		"GET /rookery/v1/backup":             noBackups, // the site would take it for one of its own
		"POST /rookery/v1/backups":           noBackups,
		"POST /rookery/v1/backup-schedule":   noBackups, // a change tries the destination
		"POST /rookery/v1/restic/repository": noBackups,
		"POST /rookery/v1/restic/snapshots":  noBackups,
		"GET /rookery/v1/archives/{volume}":  "exports no volumes (`rookery volumes mount` shows their files)",
		"POST /rookery/v1/alerts/test":       noAlerts,
		"POST /rookery/v1/alerts/test/self":  noAlerts,
		"POST /rookery/v1/alerts/relay":      noAlerts,
	}
}

// Routes are a peer's part in a rehearsal. They check no rights: package peer/routes/access has done that.
type Routes struct {
	// Record is what the daemon has started with; nil: it is no rehearsal.
	Record      *Record
	DataDir     string
	Fingerprint string // of this peer's key
	// Restart has the daemon stop and start again. It must not block.
	Restart func()
	Log     *slog.Logger
}

// Register adds the route that promotes a rehearsal.
func (ro Routes) Register(mux *http.ServeMux) {
	mux.HandleFunc("DELETE /rookery/v1/rehearsal", reply.Answer(ro.promote))
}

// Guard refuses the requests that would act outside of a rehearsal, and passes all others to next.
func (ro Routes) Guard(next http.Handler) http.Handler {
	if ro.Record == nil {
		return next
	}
	mux := http.NewServeMux()
	mux.Handle("/", next)
	for pattern, what := range outward() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			reply.JSON(w, nil, reply.Errorf(http.StatusConflict, "%w", ro.Record.Refusal(what)))
		})
	}
	return mux
}

func (ro Routes) promote(r *http.Request) (any, error) {
	if ro.Record == nil {
		return nil, reply.Errorf(http.StatusConflict, "this cluster is no rehearsal, so nothing was changed")
	}
	abandon := r.URL.Query().Get("abandon") == "true"
	if !abandon {
		if err := ro.Record.Site.CheckGone(r.Context(), ro.Fingerprint); errors.As(err, new(Alive)) {
			return nil, reply.Errorf(http.StatusConflict, "%w, so this stays a rehearsal: switch those machines off "+
				"first. With --abandon both would use the site's address, backups and shares", err)
		} else if err != nil {
			return nil, reply.Errorf(http.StatusConflict, "%w. If all its machines are off, add --abandon", err)
		}
	}
	if err := End(ro.DataDir); err != nil {
		return nil, err
	}
	ro.Log.Info("the rehearsal becomes the site, restarting; pods run on", "abandon", abandon)
	time.AfterFunc(restartDelay, ro.Restart)
	return struct{}{}, nil
}

// Remarks say what a rehearsal does not do. There are none for a nil r.
func (r *Record) Remarks() []adminwire.Problem {
	if r == nil {
		return nil
	}
	what := "this is a rehearsal of a restore: it takes no address, makes no backups, sends no alerts, follows no " +
		"Source or image tag, orders no certificates, and mounts no shares"
	if r.Isolated() {
		what += "; its pods cannot reach the LAN or the internet"
	}
	return []adminwire.Problem{{ID: "cluster/rehearsal", Severity: adminwire.Remark, What: what, Do: Ways}}
}
