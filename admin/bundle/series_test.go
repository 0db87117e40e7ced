package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// wordRegistry has each image whose tag lists its layers, as app:base.one. One called amd64only is so.
type wordRegistry struct{}

func (wordRegistry) Fetch(_ context.Context, ref, arch string, into Blobs, skip func(string) bool) (Image, error) {
	name, tag, _ := strings.Cut(ref, ":")
	if name == "amd64only" && arch != "amd64" {
		return Image{}, ErrOtherArchitecture
	}
	image := Image{ID: must(into.Add(strings.NewReader(ref+arch), "")), Arch: arch, Names: []string{ref}}
	for word := range strings.SplitSeq(tag, ".") {
		digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(word)))
		if image.Layers = append(image.Layers, digest); !skip(digest) {
			must(into.Add(strings.NewReader(word), digest))
		}
	}
	return image, nil
}

// packed returns the list of a site's bundle, and the contents of its programs and layers.
func packed(t *testing.T, s Site) (*Info, string, error) {
	dir := t.TempDir()
	s.Offer.Arch, s.Offer.Program = "amd64", put(t, filepath.Join(t.TempDir(), "p"), []byte("program"))
	s.Name, s.Engine, s.Registry, s.Out = "site", emptyEngine{}, wordRegistry{}, io.Discard
	if err := s.Pack(t.Context(), dir+"/b"); err != nil {
		return nil, "", err
	}
	if left := must(os.ReadDir(dir)); len(left) != 1 {
		t.Errorf("beside the bundle there are %v", left)
	}
	var words []string
	for _, e := range entriesOf(must(os.ReadFile(dir + "/b")))[1:] {
		if strings.HasPrefix(e.name, programs) {
			words = append(words, e.name)
		} else if !strings.Contains(e.content, ":") {
			words = append(words, e.content)
		}
	}
	info := must(unpackFile(dir+"/b", dir, nil))
	return &info, strings.Join(slices.Sorted(slices.Values(words)), " "), nil
}

func TestAChainOfBundlesHasEachLayerOnce(t *testing.T) {
	var last *Info
	for i, step := range []struct{ version, images, want string }{
		{"1.0.0", "app:base.one db:base.db", "base db one program"},
		{"1.0.0", "app:base.two db:base.db", "two"},
		{"1.0.0", "app:base.three db:base.db", "three"}, // the last one has left base out, too
		{"1.0.1", "", "program"},
		{"1.1.0", "app:base.one", "one program"}, // the site may have removed one
	} {
		site := Site{Offer: machines.Offer{Version: step.version}, Images: strings.Fields(step.images)}
		site.Serial, site.Since = int64(i+1), last
		info, has, err := packed(t, site)
		if err != nil || has != step.want || info.Since != int64(i) || len(info.Images) != len(site.Images) {
			t.Fatalf("bundle %d has %q, want %q: %+v, %v", i+1, has, step.want, info, err)
		}
		last = info
	}
	if last.LeftOut() != 1 {
		t.Errorf("%d layers are left out", last.LeftOut())
	}
	if err := InstallUnpacked(t.Context(), *last, t.TempDir(), io.Discard); !strings.Contains(fmt.Sprint(err), "--since") {
		t.Errorf("a new machine takes it: %v", err)
	}
}

// packageWith is a compressed tar file with a program for a machine, behind its completion of the same name.
func packageWith(t *testing.T, machine elf.Machine) []byte {
	header := elf.Header64{Machine: uint16(machine), Version: 1}
	copy(header.Ident[:], "\x7fELF\x02\x01\x01")
	program := must(binary.Append(nil, binary.LittleEndian, header))
	var file bytes.Buffer
	z := gzip.NewWriter(&file)
	archive := tar.NewWriter(z)
	err1 := addBytes(archive, "./usr/share/bash-completion/completions/rookery", []byte("text"), Info{}.Made)
	err2 := archive.WriteHeader(&tar.Header{Name: "./usr/bin/rookery", Mode: 0o755, Size: int64(len(program))})
	_, err3 := archive.Write(program)
	if err := errors.Join(err1, err2, err3, archive.Close(), z.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func debOf(data []byte) []byte {
	return fmt.Appendf(nil, "!<arch>\n%-48s%-10d`\nodd\n%-48s%-10d`\n%s", "control.tar.gz", 3, "data.tar.gz", len(data), data)
}

func TestSeveralArchitectures(t *testing.T) {
	dir := t.TempDir()
	put(t, dir+"/rookery_1.0.0_armhf.deb", debOf(packageWith(t, elf.EM_ARM)))
	put(t, dir+"/rookery-1.0.0-linux-arm64.tar.gz", packageWith(t, elf.EM_AARCH64))
	put(t, dir+"/rookery_2.0.0_arm64.deb", debOf(packageWith(t, elf.EM_X86_64)))
	site := Site{Offer: machines.Offer{Version: "1.0.0"}, Images: []string{"app:base", "amd64only:fast"}}
	site.Serial, site.Architectures, site.ProgramsIn = 1, []string{"amd64", "arm", "arm64"}, dir
	info, has, err := packed(t, site)
	if err != nil || has != "base fast program programs/arm programs/arm64" || len(info.Images) != 4 {
		t.Fatalf("it has %q: %+v, %v", has, info, err)
	}
	site.Architectures = []string{"arm64"}
	for version, want := range map[string]string{
		"1.0.0": "other architectures", "2.0.0": "not a program for arm64", "3.0.0": "rookery_3.0.0_arm64.deb",
	} {
		site.Offer.Version = version
		if _, _, err := packed(t, site); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("version %s: %v, want %q", version, err, want)
		}
	}
}

func TestABundleHasToFollowTheEarlierOne(t *testing.T) {
	key, _, _ := newKey(t)
	for want, since := range map[string]Info{
		"has no name":   {},
		"is called":     {Name: "other", Serial: 1},
		"a higher one":  {Name: "site", Serial: 2},
		"add --key":     {Name: "site", Serial: 1, Key: key.Public().String()},
		fmt.Sprint(nil): {Name: "site", Serial: 1},
	} {
		if err := (Series{Name: "site", Serial: 2, Since: &since}).Validate(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("after %+v: %v, want %q", since, err, want)
		}
	}
}
