package bundle

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestBundle(t *testing.T) {
	dir := t.TempDir()
	var parts []Part
	for _, name := range []string{Program, "packages/a.deb", "images/1.tar", "manifests/1.yaml"} {
		path := filepath.Join(dir, filepath.Base(name))
		if err := os.WriteFile(path, []byte(strings.Repeat(name+"\n", 1000)), 0o600); err != nil {
			t.Fatal(err)
		}
		parts = append(parts, Part{Name: name, Path: path})
	}
	var file bytes.Buffer
	if err := Write(&file, Info{Version: "1.2.3", Arch: "arm64", Made: time.Unix(1, 0)}, parts); err != nil {
		t.Fatal(err)
	}
	whole := file.Bytes()
	flipped := bytes.Clone(whole)
	flipped[len(flipped)-3] ^= 1
	for _, tt := range []struct {
		name, want string
		data       []byte
	}{
		{"whole", "", whole},
		{"the last byte is missing", "cut off", whole[:len(whole)-1]},
		{"half is missing", "cut off", whole[:len(whole)/2]},
		{"a bit is wrong", "damaged", flipped},
		{"something else", "not a bundle", []byte("apiVersion: v1")},
		{"nothing", "not a bundle", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			to := t.TempDir()
			info, err := Unpack(bytes.NewReader(tt.data), to)
			if tt.want != "" {
				if err == nil || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("unpacked: %v, want %q", err, tt.want)
				}
				return
			}
			if err != nil || info.Version != "1.2.3" || info.Arch != "arm64" || len(info.Parts) != 4 {
				t.Fatalf("unpacked %+v %v", info, err)
			}
			for _, part := range info.Parts {
				data, err := os.ReadFile(filepath.Join(to, part.Name))
				if err != nil || string(data) != strings.Repeat(part.Name+"\n", 1000) {
					t.Errorf("%s has %d bytes, %v", part.Name, len(data), err)
				}
			}
		})
	}
}
