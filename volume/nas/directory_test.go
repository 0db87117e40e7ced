package nas

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// useHelper puts a script in the place of mount.nfs.
func useHelper(t *testing.T, script string) {
	bin := t.TempDir()
	must(t, os.WriteFile(filepath.Join(bin, "mount.nfs"), []byte("#!/bin/sh\n"+script), 0o755))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestHelperFails(t *testing.T) {
	for script, want := range map[string]string{
		"echo 'mount.nfs: No such device'; exit 32": "lacks the module nfs",
		"exit 0": "has mounted nothing",
	} {
		useHelper(t, script)
		err := new(Mounter).Mount(t.Context(), Share{Driver: NFS, Server: "nas.invalid", Path: "/x"}, t.TempDir(), "a")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", script, err, want)
		}
	}
}

// The share refuses chmod, as one with restricted ACLs does.
func TestShareWithoutChmod(t *testing.T) {
	privileged.Require(t)
	if _, err := exec.LookPath("bindfs"); err != nil {
		t.Fatal("it needs bindfs: run `make deps-test`")
	}
	useHelper(t, `exec bindfs --chmod-deny "${1#*:}" "$2"`)
	for mode, want := range map[string]string{"": "<nil>", " mountPermissions=0": "<nil>", " mountPermissions=0770": "allow chmod"} {
		export := t.TempDir()
		order, err := Provision(claimOf("shop", "a", "x"), classOf("server=nas.invalid share="+export+mode))
		must(t, err)
		err = new(Mounter).Make(t.Context(), order, nil)
		_, missing := os.Stat(filepath.Join(export, order.share.Dir))
		if !strings.Contains(fmt.Sprint(err), want) || (err == nil) != (missing == nil) {
			t.Errorf("%q: got %v, want %s; its directory: %v", mode, err, want, missing)
		}
	}
}

// Claims come and go, and each writes a file. No file is ever lost but one of a directory that a claim with
// onDelete: delete has made, and no claim loses sight of its own.
func TestWalkOfClaims(t *testing.T) {
	privileged.Require(t)
	useHelper(t, `exec mount --bind "${1#*:}" "$2"`)
	for seed := range uint64(4) {
		random, export, m := rand.New(rand.NewPCG(seed, 0)), t.TempDir(), new(Mounter)
		pick := func(of ...string) string { return of[random.IntN(len(of))] }
		must(t, os.MkdirAll(filepath.Join(export, "shop/a"), 0o755))
		must(t, os.WriteFile(filepath.Join(export, "shop/a/older"), nil, 0o644))
		volumes, bound := map[string]*v1.PersistentVolume{}, map[string]*v1.PersistentVolume{}
		precious := map[string]string{"older": "shop/a"} // the directories in which files were written
		for step := range 30 {
			claim, all := claimOf(pick("shop", "tv"), pick("a", "b"), fmt.Sprint(step, "x")), slices.Collect(maps.Values(volumes))
			key := claim.Namespace + "/" + claim.Name
			if pv := bound[key]; pv != nil {
				delete(bound, key)
				if pv.Status.Phase = v1.VolumeReleased; random.IntN(4) == 0 {
					pv.Spec.PersistentVolumeReclaimPolicy = v1.PersistentVolumeReclaimRetain
					continue
				}
				for range 2 { // the leader may die before it deletes the volume
					_, err := m.Retire(t.Context(), pv, all)
					must(t, err)
				}
				if given := pv.Spec.CSI.VolumeAttributes; given[onDeleteKey] == remove && given[createdKey] != "" {
					delete(precious, pv.Name)
					if _, err := os.Stat(filepath.Join(export, given[subDirKey])); err == nil {
						t.Fatalf("seed %d: %s is not deleted", seed, given[subDirKey])
					}
				}
				delete(volumes, pv.Name)
			} else {
				order, err := Provision(claim, classOf("server=nas.invalid share="+export+
					pick("", " subDir=$NS/$PVC")+pick("", " onDelete=delete", " onDelete=retain")))
				must(t, err)
				must(t, m.Make(t.Context(), order, all))
				pv = order.Volume
				pv.Status.Phase, bound[key], volumes[pv.Name], precious[pv.Name] = v1.VolumeBound, pv, pv, order.share.Dir
				must(t, os.WriteFile(filepath.Join(export, order.share.Dir, pv.Name), nil, 0o644))
			}
			found := map[string]string{}
			must(t, fs.WalkDir(os.DirFS(export), ".", func(path string, _ fs.DirEntry, err error) error {
				found[filepath.Base(path)] = filepath.Dir(path)
				return err
			}))
			for file, dir := range precious {
				if found[file] == "" || found[file] != dir && (volumes[file] != nil || file == "older") {
					t.Fatalf("seed %d, step %d: %s was in %s, and is in %q", seed, step, file, dir, found[file])
				}
			}
		}
	}
}

func TestAClaimWaitsForTheDirectoryOfItsNamesake(t *testing.T) {
	class := classOf("server=nas.invalid share=/export subDir=$NS/$PVC")
	old, err := Provision(claimOf("shop", "db", "1"), class)
	must(t, err)
	next, err := Provision(claimOf("shop", "db", "2"), class)
	must(t, err)
	old.Volume.Status.Phase = v1.VolumeReleased
	err = new(Mounter).Make(t.Context(), next, []*v1.PersistentVolume{old.Volume})
	if !strings.Contains(fmt.Sprint(err), "still belongs to PersistentVolume pvc-1") {
		t.Error(err)
	}
}

func TestAWithheldShareIsNotAsked(t *testing.T) {
	asked := filepath.Join(t.TempDir(), "asked")
	useHelper(t, "touch "+asked)
	order, err := Provision(claimOf("shop", "a", "x"), classOf("server=nas.invalid share=/x"))
	must(t, err)
	m := &Mounter{Withhold: true}
	for verb, err := range map[string]error{
		"mount": m.Mount(t.Context(), order.share, t.TempDir(), "a"), "make": m.Make(t.Context(), order, nil),
	} {
		if _, missing := os.Stat(asked); !errors.Is(err, ErrWithheld) || missing == nil {
			t.Errorf("%s: %v; the helper has run: %t", verb, err, missing == nil)
		}
	}
}
