// Package restore gets things back out of a backup. It proves that one can be restored ([File.Verify], [ReadBack]),
// reads the state for the restore of a lost cluster ([File.ReadState]), takes one namespace or one claim into a running
// cluster ([Cluster.Plan]), and fills the volumes that wait for their files ([Filler]). It reaches a cluster through
// the API, as any client. The commands under `rookery backup` and the schedule call it.
package restore

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// Options say what [Read] needs beside the file.
type Options struct {
	Key *backup.Key // nil: none
	// SecretsKeys are tried beside those in the backup.
	SecretsKeys []keyring.Key
	// Namespace is the one whose objects are kept for [Cluster.Plan]; "": none.
	Namespace string
	// Salvage reads what is whole in a damaged file, as [backup.Salvage] does.
	Salvage bool
	// Each gets the workloads, claims, ConfigMaps and readable Secrets, in any order. It may be nil.
	Each func(runtime.Object)
}

// Contents is a backup that has been read to its end.
type Contents struct {
	// Backup has no State. A volume whose archive cannot be unpacked says so in its Lacks.
	*backup.Backup
	Objects int // of the API, Secrets too
	Secrets int // that were decrypted
	// Locked are the Secrets whose key is missing, as NAMESPACE/NAME.
	Locked []string
	// Files is what the archives have, by the name of their volume. One that is in restic is here once it has been read.
	Files map[string]archive.Contents
	// Unsaved are the claims with a volume of the cluster's own that was not to be in the backup, as NAMESPACE/NAME.
	Unsaved []string
	// Waiting are the claims that wait for retained data, which no backup has, as NAMESPACE/NAME.
	Waiting []string
	// Released are the claims whose folders are ordinary ones since `compose down`, as NAMESPACE/NAME.
	Released []string
	// OnShares are the claims whose files are on an NFS or SMB share, and so in no backup, as NAMESPACE/NAME.
	OnShares []string
	// HostPaths are the files of single machines that workloads use, sorted.
	HostPaths []string
	// Nodes is how many peers ran pods.
	Nodes int
	// Aliases are those of the claims in the backup.
	Aliases alias.Set

	claims     []alias.Claim
	budget     *budget
	namespaces []string
	objects    []*unstructured.Unstructured // of Options.Namespace, and that itself
	volumes    persistentVolumes
	sourceDirs []string
	hostPaths  map[string]bool
	secrets    []*raftstore.KV // that need keys, which come later in the file
}

// Read does what a restore does, and writes nothing: it decrypts the file, checks all checksums, reads the cluster's CA and
// every key of the state, decrypts the Secrets, and reads the archive of each volume. It fails if the cluster could not
// be restored; [backup.Backup.Lacking] of the result names the volumes that could not.
func Read(ctx context.Context, file io.Reader, o Options) (*Contents, error) {
	budget, err := newBudget(file)
	if err != nil {
		return nil, err
	}
	c, broken := newContents(budget), map[string]error{}
	b, err := o.scan(budget, backup.Visitor{
		State: func(state io.Reader) error { return c.addState(state, o) },
		Volume: func(v backup.Volume, files io.Reader) error {
			c.Files[v.Name], broken[v.Name] = archive.Check(ctx, files)
			return context.Cause(ctx)
		},
	})
	if err != nil {
		return nil, budget.explain(err)
	}
	c.Backup = b
	if err := errors.Join(checkIdentity(b.Identity), c.addSecrets(ctx, o)); err != nil {
		return nil, budget.explain(fmt.Errorf("the backup is damaged: %w", err))
	}
	c.judgeVolumes(broken)
	return c, nil
}

// ContentsOf is [Read] for what [ReadState] has returned, whose volumes were not unpacked. The result has b's State.
func ContentsOf(ctx context.Context, b *backup.Backup, o Options) (*Contents, error) {
	budget, err := newBudget(bytes.NewReader(b.State))
	if err != nil {
		return nil, err
	}
	c, read := newContents(budget), map[string]error{}
	c.Backup = new(*b)
	if err = c.addState(budget, o); err == nil {
		err = c.addSecrets(ctx, o)
	}
	if err != nil {
		return nil, fmt.Errorf("read the state in the backup: %w", err)
	}
	c.Volumes = slices.Clone(b.Volumes)
	for _, v := range c.Volumes {
		read[v.Name] = nil
	}
	c.judgeVolumes(read)
	return c, nil
}

func newContents(budget *budget) *Contents {
	return &Contents{Files: map[string]archive.Contents{}, volumes: persistentVolumes{}, hostPaths: map[string]bool{}, budget: budget}
}

func (c *Contents) addState(state io.Reader, o Options) error {
	defer func() { c.HostPaths = slices.Sorted(maps.Keys(c.hostPaths)) }()
	return raftstore.WalkExport(state, func(kv *raftstore.KV) error {
		if strings.HasPrefix(kv.Key, keyring.SecretsPrefix) {
			if keyring.Restored(kv, nil) == nil { // it needs a key
				c.secrets = append(c.secrets, kv)
				return c.budget.keep(len(kv.Key) + len(kv.Value))
			}
			c.Secrets++
		}
		return c.add(kv.Key, kv.Value, o)
	})
}

// ReadBack reads a backup that has just been stored. The result is nil, without an error, if the store may be written
// and not read, as some buckets are set up.
func ReadBack(ctx context.Context, store blobstore.Store, name string, key *backup.Key) (*Contents, error) {
	file, err := store.Get(ctx, name)
	if errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s back: %w", name, err)
	}
	defer file.Close()
	c, err := Read(ctx, file, Options{Key: key})
	if err != nil {
		return nil, fmt.Errorf("read %s back: %w", name, err)
	}
	return c, nil
}

func checkIdentity(data []byte) error {
	var bundle identity.Bundle
	err := json.Unmarshal(data, &bundle)
	if err == nil {
		_, err = tls.X509KeyPair(bundle.CACert, bundle.CAKey)
	}
	if err != nil {
		return fmt.Errorf("read the identity of the cluster: %w", err)
	}
	return nil
}

func (c *Contents) addSecrets(ctx context.Context, o Options) (err error) {
	var keys []keyring.Key
	if len(c.Keys) > 0 {
		if keys, err = keyring.Decode(c.Keys); err != nil {
			return fmt.Errorf("read the keys of Secrets: %w", err)
		}
	}
	keys = append(keys, o.SecretsKeys...)
	for _, kv := range c.secrets {
		if keyring.Restored(kv, keys) == nil {
			c.Objects, c.Locked = c.Objects+1, append(c.Locked, strings.TrimPrefix(kv.Key, keyring.SecretsPrefix))
			continue
		}
		value, err := keyring.Decrypt(ctx, kv, keys)
		if err != nil {
			return err
		}
		if err := c.add(kv.Key, value, o); err != nil {
			return err
		}
		c.Secrets++
	}
	return nil
}

// judgeVolumes notes which volumes cannot be restored. broken has the outcome for each archive that was read.
func (c *Contents) judgeVolumes(broken map[string]error) {
	c.Aliases = alias.NewSet(c.claims)
	c.SetAliases(c.Aliases)
	for i := range c.Volumes {
		v := &c.Volumes[i]
		switch err, read := broken[v.Name]; {
		case c.volumes[v.Name] == nil: // so nothing in the state needs its files
			v.Lacks, v.Transient = "it was created or deleted while the backup was made", true
		case v.Lacks != "":
		case c.Restic != nil: // see [File.Verify]
		case !read:
			v.Lacks = "its archive is empty"
		case err != nil:
			v.Lacks = "its archive cannot be unpacked: " + err.Error()
		}
	}
	for name, claim := range c.volumes.claims() {
		if c.saved(name) == nil && !volume.Doomed(c.volumes[name]) {
			c.Unsaved = append(c.Unsaved, claim)
		}
	}
	slices.Sort(c.Unsaved)
	c.OnShares = c.volumes.onShares()
}

// Claims are those of [Options.Namespace].
func (c *Contents) Claims() (all []metav1.Object) {
	for _, obj := range c.objects {
		if kindOf(obj) == kindClaim {
			all = append(all, obj)
		}
	}
	return all
}

// saved is the volume of that name that was to be in the backup; nil: none was.
func (c *Contents) saved(name string) *backup.Volume {
	if i := slices.IndexFunc(c.Volumes, func(v backup.Volume) bool { return v.Name == name }); i >= 0 {
		return &c.Volumes[i]
	}
	return nil
}
