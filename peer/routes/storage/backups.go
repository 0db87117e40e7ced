package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/save"
	"github.com/rundigitalplatform/rookery/admin/backup/schedule"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/peer/volumes"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// backupList is the settings in force, and the files that this peer finds at their destination.
type backupList struct {
	Peer      string        `json:"peer"`
	To        string        `json:"to,omitempty"` // "": no backups are made
	Every     time.Duration `json:"every"`
	Keep      int           `json:"keep"`
	Volumes   bool          `json:"volumes"` // their files are saved
	Restic    bool          `json:"restic"`  // in a repository
	Encrypted bool          `json:"encrypted"`
	WriteOnly bool          `json:"writeOnly"`       // the key is a public one, so no peer can read them
	Items     []backupFile  `json:"items"`           // the newest first
	Error     string        `json:"error,omitempty"` // why they cannot be listed
}

type backupFile struct {
	Name       string    `json:"name"`
	Bytes      int64     `json:"bytes"`
	Made       time.Time `json:"made"`
	Scheduled  bool      `json:"scheduled"`
	Encrypted  bool      `json:"encrypted"`
	Foreign    bool      `json:"foreign"` // of another cluster, or of a copy of this one
	Incomplete bool      `json:"incomplete,omitempty"`
	Stored     time.Time `json:"stored"`
	Damaged    bool      `json:"damaged,omitempty"` // it was not read back as it was written
}

func (s *Server) listBackups(r *http.Request) (any, error) {
	to, err := s.settings()
	if err != nil {
		return nil, err
	}
	return s.backups(r.Context(), to)
}

func (s *Server) backups(ctx context.Context, to schedule.Settings) (backupList, error) {
	list := backupList{
		Peer: s.cfg.Self, To: to.To, Every: to.Every, Keep: to.Keep, Restic: to.Restic.Address != "",
		Encrypted: to.Key != nil, WriteOnly: to.Key.Public(), Items: []backupFile{},
	}
	if list.Volumes = to.SavesVolumes(); to.To == "" {
		return list, nil
	}
	cluster, err := s.cfg.ClusterID()
	if err != nil {
		return list, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, 30*time.Second, errors.New("the destination does not answer"))
	defer cancel()
	files, incomplete, err := save.ListIn(ctx, to.Store)
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		list.Error = err.Error()
	}
	var damaged map[string]string
	if s.cfg.Damaged != nil {
		if damaged, err = s.cfg.Damaged(); err != nil {
			return list, err
		}
	}
	for _, f := range files {
		list.Items = append(list.Items, backupFile{
			Name: f.Name, Bytes: f.Bytes, Made: madeAt(f), Scheduled: backup.IsScheduled(cluster, f.Name),
			Encrypted: strings.HasSuffix(f.Name, backup.Encrypted), Foreign: !backup.IsOf(cluster, f.Name),
			Incomplete: incomplete[f.Name], Stored: f.At.UTC(), Damaged: damaged[f.Name] != "",
		})
	}
	own := s.lineage(list.Items)
	for i, f := range list.Items {
		list.Items[i].Foreign = f.Foreign || f.Scheduled && own.excludes(backup.SeriesOf(f.Name), f.Made)
	}
	slices.SortStableFunc(list.Items, func(a, b backupFile) int { return b.Made.Compare(a.Made) })
	return list, nil
}

// madeAt is the time of a backup's data, which its name has. The file is stored later, and may have been copied since.
func madeAt(f blobstore.File) time.Time {
	const layout = "20060102-150405"
	_, rest, _ := strings.Cut(strings.TrimPrefix(f.Name, "rookery-"), "-")
	made, err := time.Parse(layout, rest[:min(len(rest), len(layout))])
	if err != nil {
		return f.At // it was renamed
	}
	return made
}

// settings are those in force. With a destination they have a Store.
func (s *Server) settings() (to schedule.Settings, err error) {
	if to = s.cfg.Backups; s.cfg.Site != nil {
		to, err = s.cfg.Site.Settings()
	}
	if to.To != "" {
		to.Store, err = blobstore.OrOpen(to.Store, to.To)
	}
	return to, err
}

// configured is [Server.settings] for what needs a destination.
func (s *Server) configured() (schedule.Settings, error) {
	to, err := s.settings()
	if err == nil && to.To == "" {
		err = reply.Errorf(http.StatusConflict, "backups are not set up: run `rookery backup schedule DESTINATION`")
	}
	return to, err
}

// stored is the backup that a request names. Only a file that is listed can be named.
func (s *Server) stored(r *http.Request) (restore.File, error) {
	to, err := s.configured()
	if err != nil {
		return restore.File{}, err
	}
	name := r.PathValue("name")
	files, _, err := save.ListIn(r.Context(), to.Store)
	if err != nil {
		return restore.File{}, err
	}
	if !slices.ContainsFunc(files, func(f blobstore.File) bool { return f.Name == name }) {
		return restore.File{}, reply.Errorf(http.StatusNotFound, "there is no backup %q in %s: it may have expired",
			name, to.To)
	}
	return fileIn(to, name), nil
}

func fileIn(to schedule.Settings, name string) restore.File {
	return restore.File{Address: blobstore.Join(to.To, name), Key: to.Key, Store: to.Store}
}

func (s *Server) indexBackup(r *http.Request) (any, error) {
	file, err := s.stored(r)
	if err != nil {
		return nil, err
	}
	index, err := file.Index(r.Context())
	if err != nil {
		return nil, refused(err)
	}
	return index, nil
}

// downloadBackup answers with the file as it is stored.
func (s *Server) downloadBackup(w http.ResponseWriter, r *http.Request) {
	stored, err := s.stored(r)
	if err == nil {
		err = blobstore.Send(r.Context(), stored.Store, r.PathValue("name"), w)
	}
	if err != nil {
		reply.JSON(w, nil, err)
	}
}

// saveBackup makes one as the schedule would, but as a manual one: it neither expires nor pushes out another.
func (s *Server) saveBackup(r *http.Request) (any, error) {
	to, err := s.configured()
	if err != nil {
		return nil, err
	}
	body := struct {
		Volumes bool `json:"volumes"`
	}{Volumes: to.SavesVolumes()}
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	op := operation.New(operation.Backup, "Back up the cluster", body.Volumes)
	op.Locks = []string{"backup-to"}
	return s.submit(r, func() (operation.Operation, any, error) { return op, nil, nil })
}

func (s *Server) runBackup(ctx context.Context, run *runner.Run, withVolumes bool) error {
	to, err := s.configured()
	if err != nil {
		return err
	}
	request := save.Request{To: to.To, Store: to.Store, Key: to.Key}
	if request.Images = withVolumes; withVolumes {
		request.Volumes = func(all []inventory.Volume) ([]backup.Volume, error) {
			return take.VolumesOf([]string{take.AllVolumes}, volumes.ForBackup(all))
		}
		if to.Restic.Address != "" {
			request.Restic = s.cfg.Volumes.Restic
		}
	}
	saved, err := save.Saver{Cluster: s.peers(), Out: run, Progress: run.Watch}.Save(ctx, request)
	if err != nil {
		return err
	}
	if saved.Backup.Island {
		run.Note("There is no quorum: what other peers have written last may be missing.")
	}
	proof := "and was read back"
	if saved.Contents == nil {
		proof = "and is not verified: this peer may not read it"
	}
	fmt.Fprintf(run, "The cluster is saved as %s, %s.\n", saved.Name, proof)
	return saved.Lacking()
}
