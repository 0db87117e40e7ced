package backups

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// These follow [adminwire.Prefix].
const filesRoute, probeRoute = "backup-files/", "backup-schedule/probe"

// Register adds the routes. They check no rights: package peer/routes/access has done that.
func (s *Site) Register(mux *http.ServeMux) {
	mux.HandleFunc("GET /rookery/v1/backup-schedule", reply.Answer(func(*http.Request) (any, error) { return s.view() }))
	mux.HandleFunc("POST /rookery/v1/backup-schedule", reply.Answer(s.change))
	mux.HandleFunc("DELETE /rookery/v1/backup-schedule", reply.Answer(s.reset))
	mux.HandleFunc("GET /rookery/v1/backup-schedule/key", reply.Answer(s.showKey))
	mux.HandleFunc("POST /rookery/v1/backup-schedule/probe", reply.Answer(s.answerProbe))
	mux.HandleFunc("/rookery/v1/backup-files/{to}", s.serveFiles)
}

func (s *Site) view(warnings ...string) (adminwire.BackupSchedule, error) {
	to, err := s.Settings()
	if err != nil {
		return adminwire.BackupSchedule{}, err
	}
	outcome, err := schedule.OutcomeOf(s.cfg.Store, to)
	view := adminwire.BackupSchedule{
		To: to.To, Site: to.Store != nil, Off: to.Off, Every: to.Every, Keep: to.Keep, Volumes: to.SavesVolumes(),
		Restic: to.Restic.String(), Last: outcome.Last, Pending: outcome.Pending, Flaw: outcome.Flaw, Warnings: warnings,
	}
	if found := s.Problems(); len(found) > 0 {
		view.Pending, view.Flaw = false, found[0].What
	}
	if s.cfg.Suspended != nil {
		view.Off, view.Pending, view.Flaw = false, false, s.cfg.Suspended.Error()
	}
	if to.Key != nil {
		view.Key = to.Key.String()
	}
	return view, err
}

func (s *Site) change(r *http.Request) (any, error) {
	var c adminwire.BackupChange
	if err := reply.Read(r, &c); err != nil {
		return nil, err
	}
	was, revision, err := s.latest(r.Context())
	if err != nil {
		return nil, err
	}
	p, err := was.with(s.inherit(was, c))
	if err == nil && c.Now && p.To+s.cfg.Own.To == "" {
		err = errUnset
	}
	var warnings []string
	if err == nil && reroutes(c) {
		warnings, err = s.try(r.Context(), &p)
	}
	if err != nil {
		return nil, reply.BadRequest("%w", err)
	}
	if c.Key != nil && len(bytes.TrimSpace(c.Key)) < 12 {
		warnings = append(warnings, "The passphrase is short. Whoever gets a backup can guess at it without a limit.")
	}
	if err := s.write(r.Context(), p, revision); err != nil {
		return nil, err
	}
	return s.view(append(warnings, s.leftBehind(was, p)...)...)
}

// inherit has the site's first schedule go on from this peer's configuration, so that no default shortens the retention.
func (s *Site) inherit(was plan, c adminwire.BackupChange) adminwire.BackupChange {
	if own := s.cfg.Own; was.To == "" && c.To != "" && own.To != "" {
		c.Every, c.Keep = cmp.Or(c.Every, &own.Every), cmp.Or(c.Keep, &own.Keep)
	}
	return c
}

// latest is the plan as the leader has it.
func (s *Site) latest(ctx context.Context) (plan, int64, error) {
	if err := s.cfg.Store.Sync(ctx); err != nil {
		return plan{}, 0, err
	}
	return s.read()
}

// leftBehind says what a change means for earlier backups.
func (s *Site) leftBehind(was, p plan) (warnings []string) {
	if was.To == "" && p.To != "" && s.cfg.Own.To != "" {
		was.To = s.cfg.Own.To
		warnings = append(warnings, "This schedule replaces backup-to, backup-restic and the other backup settings in "+
			"the peers' configuration. Keep their key file and password for the earlier backups.")
	}
	if was.To != "" && was.To != p.To {
		warnings = append(warnings, fmt.Sprintf("Earlier backups are not moved from %s. Only those in %s are listed, "+
			"and count towards the %d that are kept.", was.To, p.To, p.Keep))
	}
	if was.Restic != "" && was.Restic != p.Restic {
		warnings = append(warnings, fmt.Sprintf("The volumes of earlier backups stay in %s. To get them back, use "+
			"`rookery backup restore FILE --restic-password-file FILE`.", was.restic()))
	}
	if was.Keys != nil && !bytes.Equal(was.keyFile(), p.keyFile()) {
		warnings = append(warnings, "Keep the old passphrase or key too: earlier backups, and a restic repository that "+
			"was made with it, still have it.")
	}
	return warnings
}

func (s *Site) reset(r *http.Request) (any, error) {
	if err := s.commit(r.Context(), raftstore.Txn{{Key: planKey, If: raftstore.Any, Kind: raftstore.Delete}}); err != nil {
		return nil, err
	}
	return s.view()
}

// serveFiles gives other peers the directory that the schedule names on this one, and no other.
func (s *Site) serveFiles(w http.ResponseWriter, r *http.Request) {
	p, _, err := s.read()
	if p.To != r.PathValue("to") {
		p, _, err = s.latest(r.Context())
	}
	peer, dir := p.directory()
	if err == nil && (p.To != r.PathValue("to") || peer != s.cfg.Self) {
		err = reply.Errorf(http.StatusConflict, "the backup schedule has another destination now")
	}
	if err != nil {
		reply.JSON(w, nil, err)
		return
	}
	blobstore.Serve(mounted{blobstore.Directory(dir), p.Mounts[peer]}, w, r)
}
