package storage

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/backup"
	"github.com/rundigitalplatform/rookery/backup/restore"
	"github.com/rundigitalplatform/rookery/backup/save"
	"github.com/rundigitalplatform/rookery/backup/take"
	"github.com/rundigitalplatform/rookery/blobstore"
	"github.com/rundigitalplatform/rookery/internal/operation"
	"github.com/rundigitalplatform/rookery/internal/operation/runner"
	"github.com/rundigitalplatform/rookery/peer/caller"
	"github.com/rundigitalplatform/rookery/peer/volumes"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// backupList is this peer's settings, and the files that it finds in backup-to.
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
	Name      string    `json:"name"`
	Bytes     int64     `json:"bytes"`
	Made      time.Time `json:"made"`
	Scheduled bool      `json:"scheduled"`
	Encrypted bool      `json:"encrypted"`
	Foreign   bool      `json:"foreign"` // of another cluster
}

func (s *Server) listBackups(r *http.Request) (any, error) { return s.backups(r.Context()) }

func (s *Server) backups(ctx context.Context) (backupList, error) {
	to := s.cfg.Backups
	list := backupList{
		Peer: s.cfg.Self, To: to.To, Every: to.Every, Keep: to.Keep, Restic: to.Restic.Address != "",
		Encrypted: to.Key != nil, WriteOnly: to.Key.Public(), Items: []backupFile{},
	}
	if list.Volumes = to.Volumes || list.Restic; to.To == "" {
		return list, nil
	}
	cluster, err := s.cfg.ClusterID()
	if err != nil {
		return list, err
	}
	files, err := save.List(ctx, to.To)
	if err != nil {
		list.Error = err.Error()
	}
	for _, f := range files {
		list.Items = append(list.Items, backupFile{
			Name: f.Name, Bytes: f.Bytes, Made: madeAt(f), Scheduled: backup.IsScheduled(cluster, f.Name),
			Encrypted: strings.HasSuffix(f.Name, backup.Encrypted), Foreign: !backup.IsOf(cluster, f.Name),
		})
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

func (s *Server) configured() error {
	if s.cfg.Backups.To == "" {
		return caller.Errorf(http.StatusConflict, "%s has no place for backups: set backup-to on every peer", s.cfg.Self)
	}
	return nil
}

// stored is the backup that a request names. Only a file that is listed can be named.
func (s *Server) stored(r *http.Request) (restore.File, error) {
	if err := s.configured(); err != nil {
		return restore.File{}, err
	}
	to, name := s.cfg.Backups, r.PathValue("name")
	files, err := save.List(r.Context(), to.To)
	if err != nil {
		return restore.File{}, err
	}
	if !slices.ContainsFunc(files, func(f blobstore.File) bool { return f.Name == name }) {
		return restore.File{}, caller.Errorf(http.StatusNotFound, "there is no backup %q in %s: it may have expired",
			name, to.To)
	}
	return s.file(name), nil
}

func (s *Server) file(name string) restore.File {
	return restore.File{Address: blobstore.Join(s.cfg.Backups.To, name), Key: s.cfg.Backups.Key}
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
	if err != nil {
		caller.Reply(w, nil, err)
		return
	}
	file, size, err := blobstore.OpenFile(r.Context(), stored.Address)
	if err != nil {
		caller.Reply(w, nil, err)
		return
	}
	defer file.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	if size > 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
	if _, err := io.Copy(w, file); err != nil {
		s.cfg.Log.Warn("a backup was not downloaded whole", "err", err)
		panic(http.ErrAbortHandler) // who asked must not take a part for the whole
	}
}

// saveBackup makes one as the schedule would, but as a manual one: it neither expires nor pushes out another.
func (s *Server) saveBackup(r *http.Request) (any, error) {
	to := s.cfg.Backups
	body := struct {
		Volumes bool `json:"volumes"`
	}{Volumes: to.Volumes || to.Restic.Address != ""}
	if err := caller.Read(r, &body); err != nil {
		return nil, err
	}
	if err := s.configured(); err != nil {
		return nil, err
	}
	op := operation.New(operation.Backup, "Back up the cluster", body.Volumes)
	op.Locks = []string{"backup-to"}
	return s.submit(r, func() (operation.Operation, any, error) { return op, nil, nil })
}

func (s *Server) runBackup(ctx context.Context, run *runner.Run, withVolumes bool) error {
	to := s.cfg.Backups
	request := save.Request{To: to.To, Key: to.Key, SecretsKeys: to.SecretsKeys.In(to.Key != nil)}
	if withVolumes {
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
	if len(saved.Backup.SecretsKeys) > 0 && len(saved.Backup.Keys) == 0 {
		run.Note("Its Secrets cannot be read without their keys, which are not in it: " +
			"keep what `rookery backup keys` prints elsewhere.")
	}
	for _, doubt := range saved.Backup.Doubts() {
		run.Note("The " + doubt + ". Back up again when that is over.")
	}
	proof := "and was read back"
	if saved.Contents == nil {
		proof = "and is not verified: this peer may not read it"
	}
	fmt.Fprintf(run, "The cluster is saved as %s, %s.\n", saved.Name, proof)
	return saved.Lacking()
}
