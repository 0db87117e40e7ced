package backup

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSalvage(t *testing.T) {
	noise := make([]byte, 4<<20) // it is stored as it is, so each part has a quarter of the file
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	b := &Backup{State: noise[:1<<20], Identity: []byte("id")}
	b.Volumes = []Volume{{Name: "1"}, {Name: "2"}, {Name: "3"}}
	b.Files = func(v Volume) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(noise[int(v.Name[0]-'0')<<20:][:1<<20])), nil
	}
	key := keyOf(t, "correct horse")
	for _, tt := range []struct {
		key  *Key
		at   int
		cut  bool
		want string // the volumes that are whole
	}{
		{nil, 2_600_000, false, "13"}, {nil, 1_600_000, false, "23"}, {nil, 2_600_000, true, "1"},
		{key, 2_600_000, false, "1"}, {nil, 500_000, false, "error"}, {key, 500_000, false, "error"},
	} {
		var buf bytes.Buffer
		if err := b.Write(&buf, tt.key); err != nil {
			t.Fatal(err)
		}
		file := buf.Bytes()
		if file[tt.at] ^= 1; tt.cut {
			file = file[:tt.at]
		}
		if _, err := Read(bytes.NewReader(file), tt.key); err == nil || tt.want != "error" && !errors.Is(err, ErrDamaged) {
			t.Errorf("%+v: Read says %v", tt, err)
		}
		got := "error"
		if rest, err := Salvage(bytes.NewReader(file), tt.key, Visitor{}); err == nil {
			got = ""
			for _, v := range rest.Volumes {
				if v.Lacks == "" {
					got += v.Name
				}
			}
		}
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestDeletedVolumeIsNoFailure(t *testing.T) {
	for deleted, want := range map[string]string{"shop/away shop/cut": "", "shop/cut": "h3 is away"} {
		b, _ := sample()
		b.Deleted = func(v Volume) (bool, error) { return strings.Contains(deleted, v.Claim), nil }
		file, _ := b.Open(nil)
		got, err := Read(file, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = got.Lacking()
		if (err == nil) != (want == "") || err != nil && !strings.HasSuffix(err.Error(), want) || got.Volumes[3].Lacks == "" {
			t.Errorf("%s deleted: %v, %+v", deleted, err, got.Volumes)
		}
	}
}
