package folders

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/seal"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// bootUnit has the list of folders itself, because a lost data directory is one reason for a daemon not to start.
const bootUnit = `# Written by Rookery, which removes it with this machine's last live folder.
[Unit]
Description=Make Rookery's live folders unreadable until their volumes are mounted
DefaultDependencies=no
After=local-fs.target systemd-tmpfiles-setup-dev.service
Before=sysinit.target shutdown.target
Conflicts=shutdown.target

[Service]
Type=notify
RemainAfterExit=yes
ExecStart=%q %s
StandardInput=data
StandardInputData=%s
`

// needsSeal tells whether the data on the folder's own disk may be outdated.
func (r *record) needsSeal() bool { return r.Phase != ordinary && (!r.File || r.Written) }

// toSeal returns what it can after an error too.
func toSeal(m folder.Machine) (all []folder.Entry, _ error) {
	records, err := readRecords(m)
	for _, r := range records {
		if r.needsSeal() {
			all = append(all, r.Entry)
		}
	}
	return all, err
}

// Seal is a daemon's first step. It does what the unit has not, as on a machine without systemd.
func Seal(m folder.Machine) error {
	all, failed := toSeal(m)
	for _, e := range all {
		failed = errors.Join(failed, e.Point().Seal())
	}
	return failed
}

// updateBootUnit has systemd, if that runs the machine, seal the folders before it starts any timer or service.
func updateBootUnit(m folder.Machine) error {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	if err := writeBootUnit(m, "/etc/systemd/system"); err != nil {
		return fmt.Errorf("write the systemd unit that keeps backups from reading outdated folders after a boot: %w", err)
	}
	return nil
}

func writeBootUnit(m folder.Machine, units string) error {
	name, wants := filepath.Base(m.RunDir())+".service", filepath.Join(units, "sysinit.target.wants")
	unit, link := filepath.Join(units, name), filepath.Join(wants, name)
	all, unread := toSeal(m)
	program, err := os.Executable()
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	list, _ := json.Marshal(all) // strings
	text := fmt.Sprintf(bootUnit, strings.ReplaceAll(program, "%", "%%"), folder.SealVerb, base64.StdEncoding.EncodeToString(list))
	switch old, err := os.ReadFile(link); {
	case string(old) == text, len(all) == 0 && errors.Is(err, fs.ErrNotExist):
		return nil
	case len(all) == 0:
		return cmp.Or(os.Remove(link), os.Remove(unit), durable.SyncDir(wants))
	}
	if err := cmp.Or(durable.Replace(unit, []byte(text)), os.Chmod(unit, 0o644), os.MkdirAll(wants, 0o755)); err != nil {
		return err
	}
	if err := os.Symlink(unit, link); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(wants)
}

// prepareBoot updates the unit if this folder's part in it has changed. A failure is a problem of the machine.
func (w *worker) prepareBoot() {
	path := ""
	if w.record.needsSeal() {
		path = w.record.Path
	}
	w.booting.Lock()
	defer w.booting.Unlock()
	if w.sealedAtBoot == nil || *w.sealedAtBoot != path || w.unitFailed.Load() != nil {
		var failure *error
		if err := updateBootUnit(w.cfg.Machine); err != nil {
			failure = &err
		}
		w.sealedAtBoot = &path
		w.unitFailed.Store(failure)
	}
}

// armSeal has a keeper seal a single file if the daemon is killed, since nobody copies its service's writes then.
func (w *worker) armSeal() (err error) {
	if !w.record.File || !w.record.needsSeal() {
		return nil
	}
	job := mountwire.Job{Seal: new(w.record.Point())}
	if w.sealer != nil && ask(w.sealer, job) == nil {
		return nil
	}
	keeper := w.directories // prefer one that runs anyway
	if w.mounted {
		keeper = w.files
	}
	if w.sealer, err = keeper.hold(job); err != nil {
		w.sealer, err = w.seals.hold(job)
	}
	if err != nil {
		return fmt.Errorf("have it sealed if the daemon is killed: %w", err)
	}
	return nil
}

// disarmSeal comes before the record gives up a path: no later daemon would remove that seal.
func (w *worker) disarmSeal() {
	if w.sealer != nil && ask(w.sealer, mountwire.Job{Seal: &seal.Point{}}) == nil { // a dead keeper seals nothing
		w.sealer.Close()
	}
	w.sealer = nil
}
