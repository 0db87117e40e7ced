package nas

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
)

// workTime is how long the leader waits for a share: for its mount, and for as long again. Deleting many files takes
// longer; it goes on, and is found done by a later try.
const workTime = 2 * mountTime

// Make makes the directory of an order, and notes in its volume whether that is the claim's own. all are the
// cluster's PersistentVolumes. It may be repeated.
func (m *Mounter) Make(ctx context.Context, o *Order, all []*v1.PersistentVolume) error {
	others := neighbours(o.Volume, all)
	for pv, s := range others {
		// The data of a retained volume is for the next claim of that name. That is what such a subDir is for.
		retained := pv.Status.Phase == v1.VolumeReleased && !Doomed(pv)
		if o.share.overlaps(s) && !retained {
			return fmt.Errorf("%s still belongs to PersistentVolume %s: wait until that is gone, or delete it", s, pv.Name)
		}
	}
	var created bool
	err := m.within(ctx, &m.making, o.share.Root(), func(root *os.Root) (err error) {
		if err := hasAny(root, o.share.boundDirs(others)); err != nil {
			return err
		}
		created, err = o.make(root)
		return err
	})
	if err == nil && created {
		o.Volume.Spec.CSI.VolumeAttributes[createdKey] = "true"
	}
	return err
}

// boundDirs are the directories that other claims have on the same share.
func (s Share) boundDirs(others map[*v1.PersistentVolume]Share) (dirs []string) {
	for pv, theirs := range others {
		if theirs.Root().String() == s.Root().String() && theirs.Dir != "" && pv.Status.Phase == v1.VolumeBound {
			dirs = append(dirs, theirs.Dir)
		}
	}
	slices.Sort(dirs) // so that a message stays the same
	return dirs
}

// hasAny fails if a share has none of the directories that it should have. What is made there would be hidden when
// the server mounts the disk over it.
func hasAny(root *os.Root, dirs []string) error {
	for _, dir := range dirs {
		if _, err := root.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	return fmt.Errorf("it has none of the directories of its other claims, such as %s: check that the NAS has mounted "+
		"its disk. If they are lost for good, delete those claims", dirs[0])
}

func (o *Order) make(root *os.Root) (created bool, err error) {
	dir := o.share.Dir
	if err = root.MkdirAll(path.Dir(dir), 0o755); err == nil {
		err = root.Mkdir(dir, o.mode.Perm())
	}
	if errors.Is(err, fs.ErrExist) {
		if info, err := root.Lstat(dir); err != nil || !info.IsDir() {
			return false, errors.Join(fmt.Errorf("%s is there, and is not a directory: move it away", dir), err)
		}
		if err = nil; !o.unique {
			return false, nil // with somebody's data, owner and mode
		}
	}
	if err == nil && o.share.Driver == NFS {
		if err = o.chmod(root); err == nil && (o.uid >= 0 || o.gid >= 0) {
			err = root.Chown(dir, o.uid, o.gid)
		}
		if err != nil { // or the next try would take it for somebody's
			err = errors.Join(err, root.Remove(dir))
		}
	}
	if errors.Is(err, fs.ErrPermission) {
		return false, fmt.Errorf("%w: %s", err, o.share.mayWrite())
	}
	return err == nil, err
}

// chmod sets the mode of the new directory past the umask. A share with restricted ACLs refuses any chmod. There the
// inherited ACL decides, unless the class asks for a mode.
func (o *Order) chmod(root *os.Root) error {
	switch err := root.Chmod(o.share.Dir, o.mode); {
	case !errors.Is(err, fs.ErrPermission) && !errors.Is(err, errors.ErrUnsupported):
		return err
	case o.modeSet:
		return fmt.Errorf("%v: allow chmod on the share, or remove %s from the class so that the share's ACL decides", err, modeKey)
	}
	return nil
}

func (s Share) mayWrite() string {
	if s.Driver == SMB {
		return "let the user of the Secret " + s.secretName() + " write to the share"
	}
	return "export it with rw and no_root_squash; or let the user that root is mapped to write there, and set no uid or gid"
}

// Doomed tells whether a volume was provisioned here, has lost its claim, and has the reclaim policy Delete.
func Doomed(pv *v1.PersistentVolume) bool {
	return Holds(pv) && pv.Annotations[provisionedBy] == pv.Spec.CSI.Driver &&
		(pv.Status.Phase == v1.VolumeReleased || pv.Status.Phase == v1.VolumeFailed) &&
		pv.Spec.PersistentVolumeReclaimPolicy == v1.PersistentVolumeReclaimDelete
}

// Retire does to the directory of a [Doomed] volume what its onDelete says, and tells what has become of it. It leaves
// alone a directory that the claim has found there, or that another volume of all uses. It may be repeated.
func (m *Mounter) Retire(ctx context.Context, pv *v1.PersistentVolume, all []*v1.PersistentVolume) (outcome string, err error) {
	s, err := Of(pv)
	if err != nil {
		return "", err
	}
	attributes := pv.Spec.CSI.VolumeAttributes
	switch {
	case attributes[onDeleteKey] == retain:
		return fmt.Sprintf("%s is kept", s), nil
	case attributes[createdKey] != "true" || path.Clean(s.Dir) == ".":
		return fmt.Sprintf("%s is kept: it was there before its claim", s), nil
	}
	others := neighbours(pv, all)
	for other, theirs := range others {
		if s.overlaps(theirs) {
			return fmt.Sprintf("%s is kept: PersistentVolume %s uses it", s, other.Name), nil
		}
	}
	if name := pv.Annotations[deletionSecret+"-name"]; name != "" {
		s.Secret = &v1.SecretReference{Name: name, Namespace: pv.Annotations[deletionSecret+"-namespace"]}
	}
	var done string // not the result itself, which a call that is given up would write too late
	err = m.within(ctx, &m.retiring, s.Root(), func(root *os.Root) error {
		if _, err := root.Lstat(s.Dir); errors.Is(err, fs.ErrNotExist) {
			done = fmt.Sprintf("%s is not there any more", s)
			return hasAny(root, s.boundDirs(others))
		}
		if attributes[onDeleteKey] == remove {
			done = fmt.Sprintf("%s is deleted", s)
			return root.RemoveAll(s.Dir)
		}
		done = fmt.Sprintf("%s is renamed to %s", s, archiveOf(s.Dir, pv.Name))
		return root.Rename(s.Dir, archiveOf(s.Dir, pv.Name))
	})
	if errors.Is(err, fs.ErrPermission) {
		return "", fmt.Errorf("%w: %s", err, s.mayWrite())
	} else if err != nil {
		return "", err
	}
	return done, nil
}

// archiveOf is the new name of a volume's directory.
func archiveOf(dir, volume string) string {
	parent, name := path.Split(dir)
	if !strings.Contains(name, volume) {
		name = fmt.Sprintf("%.*s-%s", 2*maxClaim, name, volume)
	}
	return parent + "archived-" + name
}

// neighbours are the other volumes on shares.
func neighbours(of *v1.PersistentVolume, all []*v1.PersistentVolume) map[*v1.PersistentVolume]Share {
	found := map[*v1.PersistentVolume]Share{}
	for _, pv := range all {
		if s, err := Of(pv); err == nil && pv.Name != of.Name { // else no pod can mount it
			found[pv] = s
		}
	}
	return found
}

// within calls f with a share. That is in the mount table only until it is open, so that nothing can walk into it, and
// the mount ends with the daemon however that ends.
func (m *Mounter) within(ctx context.Context, queue *calls, s Share, f func(*os.Root) error) error {
	err := queue.do(ctx, s.String(), workTime, func() error {
		root, err := m.open(ctx, s)
		if err != nil {
			return err
		}
		defer root.Close()
		if err := f(root); err != nil {
			return fmt.Errorf("share %s: %w", s, err)
		}
		return nil
	})
	if err == errHung { // a mount that hangs has said so itself
		return fmt.Errorf("share %s has not finished within %s: it is tried again; %s", s, workTime, checkServer)
	}
	return err
}

func (m *Mounter) open(ctx context.Context, s Share) (*os.Root, error) {
	private, err := os.MkdirTemp("", "rookery-share-")
	if err != nil {
		return nil, fmt.Errorf("create mount point: %w", err)
	}
	dir := filepath.Join(private, "share")
	var root *os.Root
	if err = m.mount(ctx, s, dir); err == nil {
		if root, err = os.OpenRoot(dir); err != nil {
			err = fmt.Errorf("share %s: %w: %s", s, errors.Unwrap(err), s.mayWrite())
		}
	}
	// Not RemoveAll, which would empty the share. Empty directories that stay behind do no harm.
	_ = Detach(dir)
	_, _ = os.Remove(dir), os.Remove(private)
	return root, err
}
