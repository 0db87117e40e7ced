package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// Kinds returns the functions that run this package's operations.
func (s *Server) Kinds() map[operation.Kind]runner.Func {
	return map[operation.Kind]runner.Func{
		operation.Move: runner.Of(s.runMove), operation.Promote: runner.Of(s.runPromote),
		operation.Restore: runner.Of(s.runRestore), operation.RestoreObjects: runner.Of(s.runRestoreObjects),
		operation.Backup: runner.Of(s.runBackup),
	}
}

// configOf is that of a run, with the rights of the user who has submitted it.
func (s *Server) configOf(run *runner.Run) *rest.Config {
	as := new(http.Request).WithContext(request.WithUser(context.Background(), &run.Operation.As))
	return run.Client(s.cfg.Caller.Config(as))
}

// submit plans an operation and stores it. If plan returns an answer, that is all. A plan that fails names the claims that
// it is about, since another operation on these is the better explanation.
func (s *Server) submit(r *http.Request, plan func() (op operation.Operation, answer any, _ error)) (any, error) {
	for began := time.Now(); ; {
		op, answer, err := plan()
		store := s.site()
		if op.Kind == operation.Backup { // it has to work without a quorum
			store = s.local
		}
		if err = cmp.Or(store.Conflict(op), err); err == nil && answer == nil {
			if answer, err = store.Submit(r.Context(), caller.User(r), op); store == s.local {
				s.runLocal()
			}
		}
		switch {
		case errors.Is(err, runner.ErrTooMany):
			return nil, reply.Errorf(http.StatusTooManyRequests, "%w", err)
		case !errors.As(err, new(*operation.Busy)):
			return answer, err
		case time.Since(began) > operation.Patience || !backoff.Sleep(r.Context(), operation.Patience/4):
			return nil, refused(err)
		}
	}
}

func (s *Server) site() *runner.Store { return cmp.Or(s.cfg.Operations, s.local) }

// listed is an operation with its store.
type listed struct {
	operation.Status
	store *runner.Store
}

// visible returns the sender's own operations, or all for an administrator, the newest first.
func (s *Server) visible(r *http.Request) ([]listed, error) {
	all, u := []listed{}, caller.User(r)
	for _, store := range slices.Compact([]*runner.Store{s.site(), s.local}) {
		some, err := store.List()
		if err != nil {
			return nil, err
		}
		for _, op := range some {
			if op.Ended == nil && store != s.local && s.cfg.Leader != nil && s.cfg.Leader() == "" {
				op.Waiting, op.Reading = "this peer reaches no leader", nil
			}
			if op.User == u.GetName() || access.IsAdmin(r) {
				all = append(all, listed{op.Status, store})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b listed) int { return b.Started.Compare(a.Started) })
	return all, nil
}

func (s *Server) listOperations(r *http.Request) (any, error) { return s.visible(r) }

// endOperation cancels one that runs. One that has ended is forgotten, or with ?keep only marked as seen.
func (s *Server) endOperation(r *http.Request) (any, error) {
	all, err := s.visible(r)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(op listed) bool { return op.ID == r.PathValue("id") })
	switch {
	case i < 0:
		return nil, reply.Errorf(http.StatusNotFound, "%w", runner.ErrUnknown)
	case all[i].Ended == nil && all[i].Irrevocable != "":
		return nil, refused(fmt.Errorf("%q cannot be cancelled: %s", all[i].Title, all[i].Irrevocable))
	case all[i].Ended == nil || r.URL.Query().Has("keep"):
		return struct{}{}, all[i].store.Cancel(r.Context(), all[i].ID)
	}
	return struct{}{}, all[i].store.Dismiss(r.Context(), all[i].ID)
}

// Problems are the operations that are held up, or have failed while nobody watched. Drains, rebalancing and undos tell of
// their failures in their objects.
func (s *Server) Problems() (found []adminwire.Problem) {
	all, err := s.site().List()
	if err != nil {
		return []adminwire.Problem{{ID: "cluster/operations", What: "no operation can run: " + err.Error(), Do: "upgrade all peers"}}
	}
	for _, op := range all {
		p := adminwire.Problem{ID: "operation/" + op.ID, Early: adminwire.Hidden, Patience: 5 * time.Second}
		if len(op.Claims) > 0 && op.Kind != operation.Drain {
			p.Object = adminwire.ObjectOf("PersistentVolumeClaim", op.Claims[0])
		}
		switch {
		case op.Ended == nil && op.Waiting != "" && op.Irrevocable == "":
			p.What, p.Patience = fmt.Sprintf("the operation %q waits: %s", op.Title, op.Waiting), time.Minute
			if p.Do = "it continues as soon as it can"; !op.Cancelled {
				p.Do += "; to give up, run `rookery operations cancel " + op.ID + "`"
			}
		case op.Error != "" && op.User != "" && !op.Cancelled && !op.Seen:
			p.ID, p.What = p.ID+"/failed", fmt.Sprintf("the operation %q has failed: %s", op.Title, printable.Short(op.Error, 300))
			p.Do = "`rookery operations wait " + op.ID + "` shows its steps, and ends this warning"
		default:
			continue
		}
		found = append(found, p)
	}
	return found
}
